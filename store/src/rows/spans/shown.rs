//! The spans of a trace that a reader gets.
use std::sync::Arc;

use crate::index::Restriction;
use crate::rows::piece::Piece;

#[derive(Clone, Debug)]
pub(crate) struct ShownSpans {
    pub(crate) expired_ns: i64,
    pub(crate) restriction: Option<Arc<Restriction>>,
}

impl ShownSpans {
    /// Whether the restriction lets a span through. The piece must have its stream.
    pub(super) fn allows(&self, piece: &Piece, row: u32) -> bool {
        self.restriction.as_ref().is_none_or(|restriction| piece.stream(row).is_shown(restriction))
    }
}
