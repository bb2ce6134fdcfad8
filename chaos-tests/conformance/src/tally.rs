//! Runs all scripts of a language, and prints their results.

/// Results of a script.
#[derive(Debug, Default)]
pub struct Tally {
    pub passed: usize,
    pub wrong: Vec<String>,
}

/// Runs scripts, given by name and text. Every eval must pass. The environment's `variable` may name a script.
pub(crate) async fn require_all(
    scripts: Vec<(String, String)>,
    variable: &str,
    mut run: impl AsyncFnMut(&str) -> Tally,
) {
    let only = std::env::var(variable).unwrap_or_default();
    let (mut passed, mut wrong) = (0, Vec::new());
    println!("{:<34} {:>6} {:>5}", "script", "passed", "wrong");
    for (name, text) in scripts.into_iter().filter(|(name, _)| name.contains(&only)) {
        let tally = run(&text).await;
        println!("{name:<34} {:>6} {:>5}", tally.passed, tally.wrong.len());
        passed += tally.passed;
        wrong.extend(tally.wrong.into_iter().map(|w| format!("{name} {w}")));
    }
    println!("{:<34} {passed:>6} {:>5}", "all", wrong.len());
    wrong.iter().for_each(|w| println!("WRONG {w}"));
    assert!(wrong.is_empty(), "{} wrong results", wrong.len());
    assert!(passed > 0, "no eval was found");
}
