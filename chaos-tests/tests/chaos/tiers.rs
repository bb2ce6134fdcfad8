//! Checks `chaos-tests/tiers.txt`, which puts tests into the core and the slices.
use std::path::Path;

use trine_chaos_tests::scenario::ALL;

/// The tests with processes that guard P1 to P5 in every gate.
const CORE: [&str; 7] = [
    "scenarios::visible_everywhere",
    "scenarios::kill_one",
    "scenarios::kill_all",
    "scenarios::lose_disk",
    "scenarios::corrupt_wal",
    "scenarios::upgrade",
    "nemesis::power_cut_of_all_nodes",
];
const SIMULATIONS: [&str; 4] = ["placement_and_membership", "founding", "the_log_of_a_node", "balancing"];

/// A line `LIST TEST [PATH…]`.
struct Line {
    list: String,
    /// Name of a test or of a module.
    test: String,
    paths: Vec<String>,
}

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn lines() -> Vec<Line> {
    let text = std::fs::read_to_string(repository().join("chaos-tests/tiers.txt")).unwrap();
    let parse = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace().map(str::to_owned);
        let list = words.next()?;
        let test = words.next().unwrap_or_else(|| panic!("the line {line:?} names no test"));
        Some(Line { list, test, paths: words.collect() })
    };
    text.lines().filter_map(parse).collect()
}

/// The list of each line that names a test or one of its modules.
fn lists_of<'a>(lines: &'a [Line], test: &str) -> Vec<&'a str> {
    let covers = |line: &&Line| test == line.test || test.starts_with(&format!("{}::", line.test));
    lines.iter().filter(covers).map(|line| line.list.as_str()).collect()
}

#[test]
fn each_scenario_is_in_exactly_one_list() {
    let lines = lines();
    let placed = ALL.iter().map(|scenario| (scenario.name, lists_of(&lines, &format!("scenarios::{}", scenario.name))));
    let wrong: Vec<_> = placed.filter(|(_, lists)| lists.len() != 1).collect();
    assert!(wrong.is_empty(), "these scenarios are in no list, or in several: {wrong:?}");
    for name in lines.iter().filter_map(|line| line.test.strip_prefix("scenarios::")) {
        assert!(ALL.iter().any(|scenario| scenario.name == name), "there is no scenario {name}");
    }
}

#[test]
fn the_core_guards_the_promises() {
    let lines = lines();
    for test in CORE {
        assert_eq!(lists_of(&lines, test), ["core"], "{test}");
    }
    // A test that no slice names is in the core.
    for name in SIMULATIONS {
        let lists = lists_of(&lines, &format!("simulation::{name}"));
        assert!(lists.iter().all(|list| *list == "core"), "the simulation {name} is in {lists:?}");
    }
}

#[test]
fn each_line_names_a_list_and_paths_that_exist() {
    let mut missing = Vec::new();
    for Line { list, test, paths } in lines() {
        let is_slice = list.strip_prefix("slice-").is_some_and(|number| number.parse::<u32>().is_ok());
        assert!(list == "core" || is_slice, "{test}: {list} is neither core nor slice-N");
        for path in paths {
            // A prefix may end within a name, so that `foo` covers both `foo.rs` and `foo/`.
            let (folder, start) = path.rsplit_once('/').unwrap_or(("", &path));
            let mut entries = std::fs::read_dir(repository().join(folder)).into_iter().flatten().flatten();
            let exists = entries.any(|entry| entry.file_name().to_string_lossy().starts_with(start));
            missing.extend((!exists).then_some(path));
        }
    }
    assert!(missing.is_empty(), "no path begins with {missing:?}");
}
