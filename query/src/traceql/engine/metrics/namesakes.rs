//! Unites the series that differ only in types which Grafana's names do not show, because Grafana mixes their samples up.
//!
//! Grafana names a series with one label by its bare value. With several labels it puts texts into quotes.
use std::collections::HashMap;

use trine_store::model::Value;

use super::{Partials, add_cell};
use crate::error::Result;
use crate::stop::Stop;
use crate::traceql::ast::{MetricsExpr, MetricsFunction};
use crate::traceql::counting::{Sum, counted};
use crate::traceql::scalar::text;
use crate::traceql::wire::{decode_pairs, encode_pairs};

/// Adds up the counts of each function by name. All functions get the same labels for a name, so arithmetic pairs them.
pub(super) fn unite(expr: &MetricsExpr, mut partials: Vec<Partials>, stop: &Stop) -> Result<Vec<Partials>> {
    let functions = counted(expr);
    let mut by_name: HashMap<Vec<u8>, Vec<(Vec<u8>, usize)>> = HashMap::new();
    for (number, (counted, all)) in functions.iter().zip(&partials).enumerate() {
        let adds_label =
            matches!(counted.function, MetricsFunction::HistogramOverTime(_) | MetricsFunction::QuantileOverTime(..));
        for labels in all.keys() {
            stop.check()?;
            let mut name = decode_pairs(labels)?;
            if name.is_empty() && !adds_label {
                name.extend(counted.by.first().map(|field| (field.to_string(), Value::Str("nil".to_owned()))));
            }
            let is_bare = name.len() == 1 && !adds_label;
            for (_, value) in name.iter_mut().filter(|(_, value)| !matches!(value, Value::Str(_))) {
                *value = if is_bare { Value::Str(text(value)) } else { Value::Bytes(text(value).into_bytes()) };
            }
            by_name.entry(encode_pairs(&name)).or_default().push((labels.clone(), number));
        }
    }
    for (name, series) in &by_name {
        // A text wins, as in the table of a search.
        let Some((shown, _)) = series.iter().max_by_key(|&(labels, _)| (labels == name, labels)) else { continue };
        for (labels, number) in series.iter().filter(|(labels, _)| labels != shown) {
            stop.check()?;
            let (all, sum) = (&mut partials[*number], Sum::of(functions[*number].function));
            let other = all.remove(labels).unwrap_or_default();
            let united = all.entry(shown.clone()).or_default();
            united.exemplars.extend(other.exemplars);
            for (power, cells) in other.powers {
                let own = united.powers.entry(power).or_default();
                cells.into_iter().for_each(|(bucket, cell)| add_cell(own, sum, bucket, cell));
            }
        }
    }
    Ok(partials)
}
