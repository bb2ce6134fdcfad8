//! The behaviour of Go that users' files and queries rely on: templates, regular expressions, numbers, times and YAML.
pub(crate) mod calendar;
pub mod duration;
pub(crate) mod prom_duration;
pub mod regex;
pub mod template;
pub mod values;
pub mod yaml;
