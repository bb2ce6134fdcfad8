//! State of a group in the registers of its shard: `docs/formats/rules.md`.
//!
//! Register 0 has the evaluation time and names the registers with the alerts. It is written last, and registers in force never
//! change, so the next owner finds one whole state. The alerts are there without what the next evaluation finds out again. So only
//! register 0 changes while no alert begins or ends.
use std::collections::BTreeMap;

use bytes::Bytes;
use tracing::warn;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::{GroupState, PlannedGroup, RuleState};
use trine_query::rules::packed::{put_alert, read_alert};
use trine_query::rules::status::Health;
use trine_store::codec::{Error, Reader, put_bytes, put_ivarint, put_uvarint};
use trine_store::fair::Pool;
use trine_store::model::signal::key_hash;
use trine_store::registers::OVERHEAD_BYTES;

use super::key::GroupKey;
use super::share::Share;
use crate::context::registers::{RegisterChange, RegisterError};
use crate::ruler::env::Registers;

const VERSION: u8 = 1;
/// First byte of the keys of all registers of rules.
const KEY_TAG: u8 = 1;
/// Number of the register with the evaluation time.
const HEAD: u32 = 0;
/// Usual length of a register with alerts. An alert moves to another register only when their number doubles.
const VALUE_BYTES_TARGET: usize = 16 << 10;
/// Usual number of alerts in such a register.
const ALERTS_PER_VALUE: usize = 128;

/// The registers of one group.
pub(super) struct Saved<R> {
    registers: R,
    shard: u32,
    slot: u16,
    key: Vec<u8>,
    /// Version and value of each register, as this node knows them.
    known: BTreeMap<u32, (u64, Bytes)>,
    share: Share,
}

impl<R: Registers> Saved<R> {
    pub(super) fn new(registers: R, shard: u32, group: &GroupKey, pool: &Pool) -> Self {
        let mut named = Vec::new();
        put_bytes(&mut named, group.tenant.as_bytes());
        named.extend(group.encoded());
        let mut key = vec![KEY_TAG];
        key.extend_from_slice(&blake3::hash(&named).as_bytes()[..16]);
        let share = Share::new(pool.claim(&group.tenant));
        Self { registers, shard, slot: group.slot().0, key, known: BTreeMap::new(), share }
    }

    /// The bytes that the shard counts for a register with this value.
    fn bytes_of(&self, value: &[u8]) -> u64 {
        (self.key.len() + size_of::<u32>() + value.len()) as u64 + OVERHEAD_BYTES
    }

    /// Charges the known registers and some more bytes to the tenant. Returns whether they fit.
    fn charge(&mut self, more_bytes: u64) -> bool {
        let bytes: u64 = self.known.values().map(|(_, value)| self.bytes_of(value)).sum();
        self.share.hold(bytes + more_bytes)
    }

    /// Reads the state that the last owner has left; `None` if there is none.
    pub(super) async fn read(&mut self, group: &PlannedGroup) -> Result<Option<GroupState>, RegisterError> {
        self.load().await?;
        self.charge(0);
        // Without it, the first evaluation has not come to its end.
        let Some((_, head)) = self.known.get(&HEAD) else { return Ok(None) };
        let value_of = |number: u32| self.known.get(&number).map(|(_, value)| &value[..]);
        let state = in_bulk(self.known.len() * ALERTS_PER_VALUE, || decode(head, value_of, group));
        Ok(state
            .map_err(|error| warn!(%error, "the state of a rule group cannot be read, so the group begins anew"))
            .ok())
    }

    async fn load(&mut self) -> Result<(), RegisterError> {
        let registers = self.registers.read(self.shard, &self.key).await?;
        self.known.clear();
        for register in registers {
            let number = register.key.get(self.key.len()..).and_then(|n| Some(u32::from_be_bytes(n.try_into().ok()?)));
            if let Some(number) = number {
                self.known.insert(number, (register.version, register.value));
            }
        }
        Ok(())
    }

    /// Writes what has changed. The state counts once this has returned. [`RegisterError::Full`]: some alerts are missing.
    pub(super) async fn write(&mut self, group: &PlannedGroup, state: &GroupState) -> Result<(), RegisterError> {
        let mut in_force = Vec::new();
        let mut is_full = false;
        let mut surplus = self.share.surplus();
        let yields = surplus > 0;
        for value in in_bulk(state.items() + state.rules.len(), || encode_alerts(group, state)) {
            let bytes = self.bytes_of(&value);
            let same = self.known.iter().find(|(number, (_, known))| **number != HEAD && *known == value);
            let same = same.map(|(number, _)| *number);
            if surplus > 0 || (same.is_none() && !self.charge(bytes)) {
                surplus = surplus.saturating_sub(bytes);
                is_full = true;
                continue;
            }
            let number = match same {
                Some(number) => number,
                None => {
                    let number = self.known.last_key_value().map_or(HEAD, |(last, _)| *last) + 1;
                    match self.replace(number, value).await {
                        // The evaluation time matters most.
                        Err(RegisterError::Full) => {
                            is_full = true;
                            continue;
                        }
                        written => written?,
                    }
                    number
                }
            };
            in_force.push(number);
        }
        self.replace(HEAD, encode_head(state, &in_force)).await?;
        let old: Vec<u32> = self.known.keys().copied().filter(|n| *n != HEAD && !in_force.contains(n)).collect();
        for number in old {
            self.replace(number, Bytes::new()).await?;
        }
        self.charge(0);
        if yields {
            self.share.resume();
        }
        if is_full { Err(RegisterError::Full) } else { Ok(()) }
    }

    /// Gives a register a value. An empty one deletes it.
    async fn replace(&mut self, number: u32, value: Bytes) -> Result<(), RegisterError> {
        let replaces = self.known.get(&number).map_or(0, |(version, _)| *version);
        let key = [&self.key[..], &number.to_be_bytes()].concat();
        let change = RegisterChange { key: key.into(), slot: self.slot, replaces, value: value.clone() };
        let version = self.registers.write(self.shard, change).await?;
        match value.is_empty() {
            true => self.known.remove(&number),
            false => self.known.insert(number, (version, value)),
        };
        Ok(())
    }

    /// Deletes all registers of a group that is gone.
    pub(super) async fn delete(mut self) -> Result<(), RegisterError> {
        self.load().await?;
        let numbers: Vec<u32> = self.known.keys().copied().collect();
        for number in numbers {
            self.replace(number, Bytes::new()).await?;
        }
        Ok(())
    }
}

/// Values of the registers with alerts.
fn encode_alerts(group: &PlannedGroup, state: &GroupState) -> Vec<Bytes> {
    let mut alerts = Vec::new();
    for ((identity, number), rule) in group.identities().into_iter().zip(&state.rules) {
        let fails = rule.health == Health::Err;
        for piece in 0..rule.pieces() {
            for (labels, alert) in rule.piece(piece).iter() {
                let mut one = identity.to_le_bytes().to_vec();
                put_uvarint(&mut one, number);
                put_alert(&mut one, labels, alert, fails || alert.is_held);
                alerts.push((key_hash("", labels.as_bytes()), one));
            }
        }
    }
    let bytes: usize = alerts.iter().map(|(_, one)| one.len()).sum();
    let count = bytes.div_ceil(VALUE_BYTES_TARGET).next_power_of_two();
    let mut out = vec![vec![VERSION]; count];
    alerts.into_iter().for_each(|(hash, one)| out[hash as usize % count].extend(one));
    out.into_iter().filter(|value| value.len() > 1).map(Bytes::from).collect()
}

fn encode_head(state: &GroupState, in_force: &[u32]) -> Bytes {
    let mut out = vec![VERSION];
    put_ivarint(&mut out, state.evaluated_ms);
    put_ivarint(&mut out, state.alerts_from_ms);
    put_uvarint(&mut out, in_force.len() as u64);
    in_force.iter().for_each(|number| out.extend_from_slice(&number.to_le_bytes()));
    out.into()
}

/// Reads register 0, and those that it names.
fn decode<'v>(
    head: &[u8],
    value_of: impl Fn(u32) -> Option<&'v [u8]>,
    group: &PlannedGroup,
) -> Result<GroupState, Error> {
    let mut r = reader(head)?;
    let (evaluated_ms, alerts_from_ms) = (r.ivarint("evaluation time")?, r.ivarint("first time of alerts")?);
    let names: BTreeMap<(u64, u64), usize> = group.identities().into_iter().zip(0..).collect();
    let mut rules = vec![RuleState::default(); names.len()];
    for _ in 0..r.count(4, "registers")? {
        let at = r.position();
        let value = value_of(r.u32("register")?).ok_or(Error::Invalid { what: "register", at })?;
        let mut r = reader(value)?;
        while !r.is_empty() {
            let name = (r.u64("rule of an alert")?, r.uvarint("number of a rule")?);
            let (labels, alert) = read_alert(&mut r)?;
            if let Some(&rule) = names.get(&name) {
                rules[rule].alerts.insert(labels, alert);
            }
        }
    }
    Ok(GroupState { evaluated_ms, rules, alerts_from_ms })
}

fn reader(value: &[u8]) -> Result<Reader<'_>, Error> {
    let mut r = Reader::new(value);
    match r.u8("version")? {
        VERSION => Ok(r),
        _ => Err(Error::Invalid { what: "version", at: 0 }),
    }
}

#[cfg(test)]
mod tests {
    use trine_query::rules::alerts::ActiveAlert;
    use trine_query::rules::group::{Language, ReadOptions, read_file};
    use trine_store::model::Labels;

    use super::*;

    fn group(rules: &str) -> PlannedGroup {
        let text = format!("groups:\n- name: g\n  rules:\n{rules}");
        let groups = read_file(&text, Language::PromQl, ReadOptions::default()).unwrap();
        PlannedGroup::new(groups.into_iter().next().unwrap(), Language::PromQl)
    }

    const TWO: &str = "  - {alert: a, expr: up == 0}\n  - {alert: b, expr: up == 1}\n";

    #[test]
    fn alerts_come_back_to_their_rules() {
        let alert = |fired_ms, resolved_ms: Option<i64>| ActiveAlert {
            annotations: resolved_ms.map(|_| ("summary".to_owned(), "é".to_owned())).into_iter().collect(),
            value: if resolved_ms.is_some() { f64::INFINITY } else { 0.0 },
            active_ms: 5_000,
            fired_ms,
            kept_since_ms: None,
            resolved_ms,
            is_sent: resolved_ms.is_none(),
            is_held: false,
        };
        let labels = |n: usize| Labels::from_pairs([("instance", format!("host-{n}"))]).unwrap();
        let rules = vec![RuleState::default(); 2];
        let mut state = GroupState { evaluated_ms: 1_700_000_000_000, rules, alerts_from_ms: 7 };
        state.rules[0].alerts.insert(labels(0), alert(None, None));
        for n in 0..5_000 {
            state.rules[1].alerts.insert(labels(n), alert(Some(7_000), (n % 2 == 0).then_some(9_000)));
        }
        let values = encode_alerts(&group(TWO), &state);
        assert!(values.len() > 3 && values.iter().all(|value| value.len() < 2 * VALUE_BYTES_TARGET));
        let numbers: Vec<u32> = (0..values.len() as u32).collect();
        let head = encode_head(&state, &numbers);
        let value_of = |number: u32| values.get(number as usize).map(|value| &value[..]);
        assert_eq!(decode(&head, value_of, &group(TWO)).unwrap(), state);

        // The second rule is the first one now, and the other one is gone.
        let moved = decode(&head, value_of, &group("  - {alert: b, expr: up == 2}\n")).unwrap();
        assert_eq!(moved.rules, state.rules[1..]);
        assert!(decode(&head, |_| None, &group(TWO)).is_err());
        for end in 0..values[1].len().min(200) {
            // No part of a value is read beyond its end.
            drop(decode(&head, |_| Some(&values[1][..end]), &group(TWO)));
        }

        // A rule that fails or lacks data tells the next owner nothing about its alerts.
        let mut failing = GroupState { evaluated_ms: 1, rules: vec![RuleState::default(); 2], alerts_from_ms: 0 };
        failing.rules[0].health = Health::Err;
        let told = ActiveAlert {
            annotations: [("summary".to_owned(), "s".to_owned())].into(),
            value: 7.0,
            ..alert(Some(1), None)
        };
        let held = ActiveAlert { is_held: true, ..told.clone() };
        failing.rules[0].alerts.insert(labels(0), told);
        failing.rules[1].alerts.insert(labels(0), held.clone());
        let told = encode_alerts(&group(TWO), &failing);
        let found = decode(&encode_head(&failing, &[0]), |_| Some(&told[0][..]), &group(TWO)).unwrap();
        assert_eq!([0, 1].map(|rule| &found.rules[rule].alerts[&labels(0)]), [&held; 2]);

        // One more alert changes one register.
        state.rules[0].alerts.insert(labels(9_999), alert(None, None));
        let next = encode_alerts(&group(TWO), &state);
        assert_eq!(next.iter().filter(|value| !values.contains(value)).count(), 1);
    }
}
