//! Runs scripts against any engine.
use super::compare;
use super::script::{self, Command, Entry, Pairs, When};
use crate::tally::{Tally, require_all};

/// An engine under test: something that keeps log entries and answers metric queries.
#[expect(async_fn_in_trait, reason = "a script runs on one task")]
pub trait Engine {
    /// Forgets all entries.
    async fn clear(&mut self);

    /// Adds entries.
    async fn load(&mut self, entries: &[Entry]);

    /// The answer, with times from the script's time 0 on.
    async fn eval(&self, query: &str, when: When) -> Result<Answer, Refusal>;
}

#[derive(Clone, Debug)]
pub enum Answer {
    Scalar(f64),
    /// In the engine's order.
    Series(Vec<Series>),
}

#[derive(Clone, Debug)]
pub struct Series {
    pub labels: Pairs,
    /// Time in ms and value.
    pub points: Vec<(i64, f64)>,
}

/// The reason why a query has no answer.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub text: String,
}

/// Script of this project, in the format of the outside ones.
const OWN: &str = include_str!("own.logqltest");

/// Names and texts of all scripts: our own, and those of Loki where they are at hand.
fn scripts() -> Vec<(String, String)> {
    let mut scripts = vec![("own.logqltest".to_owned(), OWN.to_owned())];
    scripts.extend(trine_samples::scripts("conformance/logqltest", "logqltest", "left out the scripts of Loki"));
    scripts
}

/// Runs all scripts. Every eval must pass. `LOGQLTEST` names a script.
pub async fn run_all(engine: &mut impl Engine) {
    require_all(scripts(), "LOGQLTEST", async |text| run_script(text, engine).await).await;
}

pub async fn run_script(text: &str, engine: &mut impl Engine) -> Tally {
    let mut tally = Tally::default();
    engine.clear().await;
    for command in script::parse(text) {
        match command {
            Command::Clear => engine.clear().await,
            Command::Load(entries) => engine.load(&entries).await,
            Command::Eval(eval) => {
                let answer = engine.eval(&eval.query, eval.when).await;
                match compare::check(&eval, answer) {
                    Ok(()) => tally.passed += 1,
                    Err(why) => tally.wrong.push(format!("line {}: {}: {why}", eval.line, eval.query)),
                }
            }
        }
    }
    tally
}
