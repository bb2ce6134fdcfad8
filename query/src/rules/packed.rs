//! Alerts as bytes: in the registers of a shard, and compressed in a rule that has yielded its memory.
//!
//! Such a rule cannot forget its alerts, because an Alertmanager resolves an alert that it does not hear of.
use std::collections::BTreeMap;
use std::sync::Arc;

use trine_store::codec::{Error, Reader, put_bytes, put_ivarint, put_uvarint};
use trine_store::model::Labels;
use trine_store::tsdb::{pack, unpack};

use super::alerts::{ActiveAlert, Alerts};
use super::status::AlertState;

/// Bytes of the alerts that are unpacked at a time.
const PIECE_BYTES: usize = 64 << 10;

/// Compressed alerts. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Packed {
    pieces: Vec<Arc<[u8]>>,
    count: usize,
    furthest: Option<AlertState>,
}

impl Packed {
    /// Adds the pending and firing alerts. An Alertmanager that has missed an end finds it out by itself.
    pub(super) fn add(&mut self, alerts: Alerts) {
        let mut active = alerts.into_iter().filter(|(_, alert)| alert.resolved_ms.is_none()).peekable();
        let mut raw = Vec::new();
        while let Some((labels, mut alert)) = active.next() {
            // A packed alert cannot note its acceptance, so it goes out with the regular repeats alone.
            alert.is_sent = !alert.is_dormant();
            put_alert(&mut raw, &labels, &alert, true);
            self.count += 1;
            self.furthest = self.furthest.max(Some(alert.state()));
            if raw.len() >= PIECE_BYTES || active.peek().is_none() {
                let mut piece = Vec::new();
                pack(&raw, &mut piece);
                self.pieces.push(piece.into());
                raw.clear();
            }
        }
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// The state of the rule, which must not look inactive while its alerts fire.
    pub(super) fn furthest(&self) -> Option<AlertState> {
        self.furthest
    }

    pub(super) fn bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.len() as u64).sum()
    }

    pub(super) fn pieces(&self) -> usize {
        self.pieces.len()
    }

    pub(super) fn piece(&self, position: usize) -> Alerts {
        let raw = unpack(&self.pieces[position]).expect("this process has packed the piece");
        let mut r = Reader::new(&raw);
        let next = || (!r.is_empty()).then(|| read_alert(&mut r).expect("this process has written the alert"));
        std::iter::from_fn(next).collect()
    }
}

/// Bit of the flags of an alert that goes on without a result. Its value and annotations follow.
const NO_RESULT: u8 = 1 << 4;

/// Appends an alert in the format of `docs/formats/rules.md`.
pub fn put_alert(out: &mut Vec<u8>, labels: &Labels, alert: &ActiveAlert, lacks_result: bool) {
    put_bytes(out, labels.as_bytes());
    put_ivarint(out, alert.active_ms);
    let times = [alert.fired_ms, alert.kept_since_ms, alert.resolved_ms];
    let flags = times.iter().enumerate().map(|(bit, time)| u8::from(time.is_some()) << bit).sum::<u8>();
    out.push(flags | u8::from(alert.is_sent) << 3 | if lacks_result { NO_RESULT } else { 0 });
    times.into_iter().flatten().for_each(|time| put_ivarint(out, time));
    // The next evaluation finds the annotations and value of the others.
    if lacks_result || alert.kept_since_ms.is_some() || alert.resolved_ms.is_some() {
        out.extend_from_slice(&alert.value.to_bits().to_le_bytes());
        put_uvarint(out, alert.annotations.len() as u64);
        for text in alert.annotations.iter().flat_map(|(name, value)| [name, value]) {
            put_bytes(out, text.as_bytes());
        }
    }
}

/// Reads one alert of [`put_alert`].
pub fn read_alert(r: &mut Reader<'_>) -> Result<(Labels, ActiveAlert), Error> {
    let labels = Labels::decode(r.bytes("labels of an alert")?)?;
    let active_ms = r.ivarint("begin of an alert")?;
    let flags = r.u8("flags of an alert")?;
    let mut time = |bit: u8| (flags >> bit & 1 == 1).then(|| r.ivarint("time of an alert")).transpose();
    let (fired_ms, kept_since_ms, resolved_ms) = (time(0)?, time(1)?, time(2)?);
    let mut alert = ActiveAlert {
        annotations: BTreeMap::new(),
        value: 0.0,
        active_ms,
        fired_ms,
        kept_since_ms,
        resolved_ms,
        is_sent: flags >> 3 & 1 == 1,
        is_held: flags & NO_RESULT != 0 && resolved_ms.is_none(),
    };
    if flags & NO_RESULT != 0 || kept_since_ms.is_some() || resolved_ms.is_some() {
        alert.value = f64::from_bits(r.u64("value of an alert")?);
        for _ in 0..r.count(2, "annotations")? {
            let (name, value) = (r.str("name of an annotation")?, r.str("text of an annotation")?);
            alert.annotations.insert(name.to_owned(), value.to_owned());
        }
    }
    Ok((labels, alert))
}
