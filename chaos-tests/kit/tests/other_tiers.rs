//! The last words of `cargo test`: the suites that lacked their corpora, and the command for the other tiers.
//!
//! Cargo runs tests in the order of their packages' names, and the kit is the last of the default members.
use std::collections::BTreeSet;
use std::fs;

fn main() {
    // A run with a filter or a flag, such as nextest's `--list`, is not the whole tier.
    if std::env::args().len() > 1 {
        return;
    }
    if let Some(file) = std::env::var_os("TRINE_LEFT_OUT")
        && let Ok(notes) = fs::read_to_string(&file)
    {
        println!("Some tests read corpora that are not part of the repository. Without them, this is normal:");
        notes.lines().collect::<BTreeSet<_>>().iter().for_each(|note| println!("  {note}"));
        fs::remove_file(&file).expect("the notes of this run can be removed");
    }
    println!("\nThis was the unit tier. Run the tests beside other programs and under faults with: .ci/tier all");
    println!("They need Debian and root, and take about 70 minutes. See docs/testing.md.\n");
}
