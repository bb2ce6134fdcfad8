//! Variables that change what a test does.
use std::io::Write;
use std::str::FromStr;

/// Returns the number in a variable, if that is set.
pub(crate) fn setting<T: FromStr>(variable: &str) -> Option<T> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().ok().unwrap_or_else(|| panic!("{variable}={text} is no number")))
}

/// Returns the program that a variable names, or reports that the test leaves `part` out.
///
/// Debian lacks these programs, so no run requires them.
pub(crate) fn optional_program(variable: &str, part: &str) -> Option<String> {
    let program = std::env::var(variable).ok();
    if program.is_none() {
        // The test harness captures `eprintln!`, and would hide the line of a test that passes.
        writeln!(std::io::stderr(), "left out {part}: {variable} is not set").expect("standard error can be written");
    }
    program
}
