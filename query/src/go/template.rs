//! Go's templates, which make the texts of alerts, and of lines and labels in LogQL.
//!
//! The engine knows Go's `text/template`. A dialect adds functions and data: [`expand_alert`] is the one of Prometheus'
//! alerts, and LogQL's lies beside its pipeline. Nothing here reads a clock. Each rendering is bounded in steps, memory
//! and output.
mod alert;
mod builtin;
mod compare;
mod duration;
mod function;
mod method;
mod parse;
mod printf;
mod render;
mod time;
mod token;
mod tree;
mod value;

pub use self::alert::{AlertScope, Queries, QuerySample, alert_functions, check_alert, expand_alert};
pub(crate) use self::duration::{Duration, SECOND_NS};
pub use self::function::url_encode;
pub(crate) use self::function::{
    Called, Compiled, Failed, Function, Functions, Kind, Scope, check_length, functions, lower, lower_letter, regex_of,
    replace_matches, text_of, title, upper, upper_letter,
};
pub(crate) use self::printf::quote;
pub(crate) use self::time::Time;
pub use self::time::{TimeLayout, Zone};
pub(crate) use self::token::constant_texts;
pub(crate) use self::tree::Template;
pub(crate) use self::value::Value;
