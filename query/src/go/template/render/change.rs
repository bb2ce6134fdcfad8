//! Changes of maps. Go changes a map in place, so every variable and dot that holds the map sees the change.
//!
//! Values never change here. The changed map takes the place of the old one wherever that is held, so no map can hold itself.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Dot, Rendered, Renderer};
use crate::go::template::function::Scope;
use crate::go::template::value::Value;

/// New values of lists and maps by their addresses; `None` for those that stay.
type Changes = BTreeMap<usize, Option<Value>>;

impl<S: Scope> Renderer<'_, '_, S> {
    /// Puts `new` in the place of the map `old`.
    pub(super) fn change_map(&mut self, old: &Value, new: &Value) -> Rendered<()> {
        // All values exist before the first one is dropped, so that no address in `changes` is used again.
        let dots = self.outer_dots.iter().chain([&self.outermost, &self.dot]).map(|dot| match dot {
            Dot::Scope => self.scope.dot(),
            Dot::Value(value) => value.clone(),
        });
        let values: Vec<Value> = dots.collect();
        let mut changes: Changes = address(old).map(|address| (address, Some(new.clone()))).into_iter().collect();

        let mut variables = std::mem::take(&mut self.variables);
        for variable in &mut variables {
            let bytes = self.change(&mut variable.value, &mut changes)?;
            variable.held.set(bytes)?;
        }
        self.variables = variables;

        let mut dots = Vec::new();
        for mut value in values {
            self.change(&mut value, &mut changes)?;
            dots.push(Dot::Value(value));
        }
        self.dot = dots.pop().unwrap_or(Dot::Scope);
        self.outermost = dots.pop().unwrap_or(Dot::Scope);
        self.outer_dots = dots;
        Ok(())
    }

    /// Applies the changes to a value, and returns its weight in bytes.
    fn change(&mut self, value: &mut Value, changes: &mut Changes) -> Rendered<u64> {
        self.take(1)?;
        if let Some(new) = changed(value, changes) {
            *value = new;
        }
        self.weigh(value)
    }
}

fn address(value: &Value) -> Option<usize> {
    match value {
        Value::List(items) => Some(Arc::as_ptr(items).addr()),
        Value::Map(pairs) => Some(Arc::as_ptr(pairs).addr()),
        _ => None,
    }
}

/// The new value; `None` if it holds no changed map. A value that is held twice stays one value.
fn changed(value: &Value, changes: &mut Changes) -> Option<Value> {
    let address = address(value)?;
    if let Some(known) = changes.get(&address) {
        return known.clone();
    }
    let mut new = None;
    match value {
        Value::List(items) => {
            for (at, item) in items.iter().enumerate() {
                if let Some(item) = changed(item, changes)
                    && let Value::List(items) = new.get_or_insert_with(|| value.clone())
                {
                    Arc::make_mut(items)[at] = item;
                }
            }
        }
        Value::Map(pairs) => {
            for (name, item) in pairs.iter() {
                if let Some(item) = changed(item, changes)
                    && let Value::Map(pairs) = new.get_or_insert_with(|| value.clone())
                {
                    Arc::make_mut(pairs).insert(name.clone(), item);
                }
            }
        }
        _ => {}
    }
    changes.insert(address, new.clone());
    new
}
