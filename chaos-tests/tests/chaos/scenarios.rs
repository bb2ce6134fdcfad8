//! Every scenario in its short form, or as long as `TRINE_CHAOS_ROUNDS` says. `TRINE_CHAOS_SEED` gives another seed,
//! and `TRINE_CHAOS_KEEP` keeps data and logs.
use trine_chaos_tests::scenario::{self, Running};
use trine_chaos_tests::settings::Settings;

fn pass(scenario: Running) {
    match crate::block_on(2, scenario) {
        Ok(report) => print!("{report}"),
        Err(error) => panic!("{error}"),
    }
}

macro_rules! tests {
    ($($name:ident),*) => { $(#[test] fn $name() { pass(Box::pin(scenario::$name(Settings::from_env()))) })* };
}

trine_chaos_tests::with_scenarios!(tests);
