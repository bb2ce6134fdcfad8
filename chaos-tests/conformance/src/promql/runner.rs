//! Runs scripts against any engine.
use std::sync::Arc;

use trine_query::promql::histogram::Histogram;
use trine_store::model::Labels;

use super::compare;
use super::load::{self, Series};
use super::pinned;
use super::script::{self, Command, Eval, When};
use crate::tally::{Tally, require_all};

/// An engine under test: something that keeps samples and answers queries.
#[expect(async_fn_in_trait, reason = "a script runs on one task")]
pub trait Engine {
    /// Ask every instant query five times more, pinned to its time by `@`.
    const PINNED: bool;

    /// Forgets all samples.
    async fn clear(&mut self);

    /// Adds samples.
    async fn load(&mut self, series: &[Series]);

    /// The answer, or what the engine says is wrong with the query.
    async fn eval(&self, query: &str, when: When) -> Result<Answer, String>;
}

/// An engine's answer.
#[derive(Clone, Debug)]
pub struct Answer {
    pub value: Value,
    pub warnings: Vec<String>,
    pub infos: Vec<String>,
}

#[derive(Clone, Debug)]
pub enum Value {
    Scalar(f64),
    Text(String),
    /// In the engine's order.
    Vector(Vec<Points>),
    Matrix(Vec<Points>),
}

/// A series of an answer.
#[derive(Clone, Debug)]
pub struct Points {
    pub labels: Labels,
    pub floats: Vec<(i64, f64)>,
    pub histograms: Vec<(i64, Native)>,
}

/// A histogram of an answer.
#[derive(Clone, Debug)]
pub struct Native {
    pub shown: Shown,
    /// With what is not shown: schema, zero bucket, custom bounds, reset hint.
    pub whole: Option<Arc<Histogram>>,
}

/// A histogram as the HTTP API shows it: count, sum, and buckets: which bounds belong to them, lower and upper bound, count.
#[derive(Clone, Debug, PartialEq)]
pub struct Shown {
    pub count: f64,
    pub sum: f64,
    pub buckets: Vec<ShownBucket>,
}

/// Which bounds belong to it (0 to 3), lower and upper bound, count.
pub type ShownBucket = (u64, f64, f64, f64);

/// Script of this project, in the format of the outside ones.
const OWN: &str = include_str!("own.test");

/// Names and texts of all scripts: our own, and those of Prometheus where they are at hand.
fn scripts() -> Vec<(String, String)> {
    let mut scripts = vec![("own.test".to_owned(), OWN.to_owned())];
    scripts.extend(trine_samples::scripts("conformance/promqltest", "test", "left out the scripts of Prometheus"));
    scripts
}

/// Runs all scripts; every eval must pass.
pub async fn run_all(engine: &mut impl Engine) {
    require_all(scripts(), "PROMQLTEST", async |text| run_script(text, engine).await).await;
}

pub async fn run_script(text: &str, engine: &mut impl Engine) -> Tally {
    let mut tally = Tally::default();
    engine.clear().await;
    for command in script::parse(text) {
        match command {
            Command::Clear => engine.clear().await,
            Command::Load(loaded) => engine.load(&load::series_of(loaded)).await,
            Command::Eval(eval) => match run_evals(engine, &eval).await {
                Ok(()) => tally.passed += 1,
                Err(why) => tally.wrong.push(format!("line {}: {}: {why}", eval.line, eval.query)),
            },
        }
    }
    tally
}

async fn run_evals<E: Engine>(engine: &E, eval: &Eval) -> Result<(), String> {
    run_eval(engine, eval).await?;
    let pinned = if E::PINNED { pinned::evals(eval) } else { Vec::new() };
    for eval in pinned {
        let query = &eval.query;
        run_eval(engine, &eval).await.map_err(|why| format!("pinned, {:?}: {query}: {why}", eval.when))?;
    }
    Ok(())
}

async fn run_eval(engine: &impl Engine, eval: &Eval) -> Result<(), String> {
    let answer = engine.eval(&eval.query, eval.when).await;
    let answered = answer.is_ok();
    compare::check(eval, answer)?;
    let When::Instant { time_ms } = eval.when else { return Ok(()) };
    if !answered || !eval.also_as_range() {
        return Ok(());
    }
    // As Prometheus' own runner: the value must be the same in the middle of a range.
    let when = When::Range { start_ms: time_ms - 60_000, end_ms: time_ms + 60_000, step_ms: 60_000 };
    compare::check_inside_range(eval, time_ms, engine.eval(&eval.query, when).await)
}
