//! The sections that follow the level in an export, in their order on disk.
//!
//! A reader takes one section after the other while bytes remain. A writer ends with the last section in use.
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::host::level::Level;
use crate::meta::envelope::{CommandError, append, take};
use crate::meta::state::MetaState;

struct Section<'a> {
    /// Lowest level at which the section is written.
    level: Level,
    fields: Vec<&'a mut dyn Field>,
}

/// Lists the sections. A new one goes at the end.
fn sections(state: &mut MetaState) -> Vec<Section<'_>> {
    // The pattern names every field, so that the compiler asks about a new one. Those with `_` precede the sections.
    let MetaState {
        cluster: _,
        nodes: _,
        shards: _,
        slots: _,
        slots_generation: _,
        meta: _,
        next_replica: _,
        opened: _,
        retiring: _,
        gone: _,
        unknown_replicas: _,
        places: _,
        elections: _,
        deletes: _,
        demotions: _,
        level: _,
        settings,
        maintenance,
        balance,
        rules,
        tokens,
        line_deletes,
        backups,
        restored,
        splits,
        origins,
        aside,
        stops,
        is_founding,
        restore_allows_missing,
        tier,
        writers,
        restore_route,
        folders,
        views,
        has_new_defaults,
        savings,
        tenant_deletions,
        rights,
        held_rights,
        logins,
    } = state;
    vec![
        Section { level: Level::SECOND, fields: vec![settings, maintenance, balance, rules, tokens, line_deletes] },
        Section { level: Level::SECOND, fields: vec![backups, restored, splits, origins, aside] },
        Section { level: Level::THIRD, fields: vec![stops, is_founding, restore_allows_missing] },
        Section { level: Level::THIRD, fields: vec![tier] },
        Section { level: Level::THIRD, fields: vec![views] },
        Section { level: Level::THIRD, fields: vec![has_new_defaults] },
        Section { level: Level::THIRD, fields: vec![savings] },
        Section { level: Level::FOURTH, fields: vec![writers, restore_route] },
        Section { level: Level::FOURTH, fields: vec![folders] },
        Section { level: Level::FOURTH, fields: vec![tenant_deletions] },
        Section { level: Level::FOURTH, fields: vec![rights, held_rights, logins] },
    ]
}

/// Appends the sections of a state from level 2 on. The first one is always written.
pub(super) fn write(mut state: MetaState, out: &mut Vec<u8>) {
    let level = state.level;
    let sections = sections(&mut state);
    let is_in_use = |section: &Section<'_>| section.level <= level && section.fields.iter().any(|field| field.is_set());
    let last = sections.iter().rposition(is_in_use).unwrap_or(0);
    sections[..=last].iter().flat_map(|section| &section.fields).for_each(|field| field.write(out));
}

/// Reads the sections into a state that has its level already. Leaves the bytes that belong to none.
pub(super) fn read(state: &mut MetaState, bytes: &mut &[u8]) -> Result<(), CommandError> {
    let level = state.level;
    for section in sections(state).into_iter().filter(|section| section.level <= level) {
        section.fields.into_iter().try_for_each(|field| field.read(bytes))?;
        if bytes.is_empty() {
            break;
        }
    }
    Ok(())
}

trait Field {
    fn is_set(&self) -> bool;
    fn write(&self, out: &mut Vec<u8>);
    fn read(&mut self, bytes: &mut &[u8]) -> Result<(), CommandError>;
}

impl<T: Default + PartialEq + Serialize + DeserializeOwned> Field for T {
    fn is_set(&self) -> bool {
        *self != T::default()
    }

    fn write(&self, out: &mut Vec<u8>) {
        append(self, out);
    }

    fn read(&mut self, bytes: &mut &[u8]) -> Result<(), CommandError> {
        *self = take("export", bytes)?;
        Ok(())
    }
}
