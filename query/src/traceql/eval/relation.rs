//! Structural operators between sets of spans, in the tree of one trace or in the trees of a chunk.
use trine_store::rows::{Mask, Tree};

use crate::traceql::ast::{Form, Relation};

/// Spans that `left op right` yields.
pub(crate) fn related(tree: &Tree, relation: Relation, form: Form, left: &Mask, right: &Mask) -> Mask {
    let of_left = relatives(tree, relation, left);
    let mut out = right.clone();
    match form {
        Form::Plain => out.intersect(&of_left),
        Form::Not => out.subtract(&of_left),
        Form::Union => {
            out.intersect(&of_left);
            let mut of_right = relatives(tree, inverse(relation), right);
            of_right.intersect(left);
            out.add(&of_right);
        }
    }
    out
}

fn inverse(relation: Relation) -> Relation {
    match relation {
        Relation::Child => Relation::Parent,
        Relation::Parent => Relation::Child,
        Relation::Descendant => Relation::Ancestor,
        Relation::Ancestor => Relation::Descendant,
        Relation::Sibling => Relation::Sibling,
    }
}

/// All spans that are children, ancestors … of one of `spans`.
fn relatives(tree: &Tree, relation: Relation, spans: &Mask) -> Mask {
    let parent = |row: u32| tree.places[row as usize].parent;
    // Parents come before their children.
    let edges = tree.order.iter().filter_map(|&row| Some((parent(row)?, row)));
    let mut out = Mask::none(tree.places.len() as u32);
    let mut inherit = |from: u32, to: u32| {
        if spans.contains(from) || out.contains(from) {
            out.insert(to);
        }
    };
    match relation {
        Relation::Descendant => edges.for_each(|(parent, child)| inherit(parent, child)),
        Relation::Ancestor => edges.rev().for_each(|(parent, child)| inherit(child, parent)),
        Relation::Child => edges.filter(|(parent, _)| spans.contains(*parent)).for_each(|(_, child)| out.insert(child)),
        Relation::Parent => spans.iter().filter_map(parent).for_each(|parent| out.insert(parent)),
        Relation::Sibling => {
            let mut counts = vec![0; tree.places.len()];
            spans.iter().filter_map(parent).for_each(|parent| counts[parent as usize] += 1);
            let siblings = edges.filter(|(parent, child)| counts[*parent as usize] > u32::from(spans.contains(*child)));
            siblings.for_each(|(_, child)| out.insert(child));
        }
    }
    out
}
