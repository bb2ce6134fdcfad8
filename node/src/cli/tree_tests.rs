//! Walks the whole tree of commands: common verbs, bare nouns, and hints for unknown words.
use super::*;

fn read(line: &str) -> Result<Cli, clap::Error> {
    Cli::read(&Vec::from_iter(line.split(' ').map(OsString::from)))
}

/// The parsed line, in a form that can be compared.
#[track_caller]
fn meaning(line: &str) -> String {
    format!("{:?}", read(line).unwrap_or_else(|error| panic!("{line}: {error}")))
}

/// The tips in the error about a line.
#[track_caller]
fn tips(line: &str) -> String {
    let error = read(line).expect_err(line);
    assert_eq!(error.exit_code(), 2, "{line}");
    error.to_string().lines().filter(|line| line.contains("tip:")).collect()
}

/// Each visible command with its path.
fn all(parent: &clap::Command, path: &str) -> Vec<(String, clap::Command)> {
    let below = parent.get_subcommands().filter(|below| !below.is_hide_set());
    let below = below.flat_map(|below| all(below, &format!("{path} {}", below.get_name())));
    [(path.to_owned(), parent.clone())].into_iter().chain(below).collect()
}

#[test]
fn every_noun_takes_the_same_verbs() {
    let families: [(&[&str], &[&str]); 4] = [
        (&["add", "create", "load", "new", "make"], &["add", "create"]),
        (&["list", "show"], &["list", "show", "ls"]),
        (&["remove", "delete", "expire", "end", "revoke", "rm"], &["remove", "delete"]),
        (&["undo", "cancel"], &["undo", "cancel"]),
    ];
    let mut verbs_count = 0;
    for (path, noun) in all(&Cli::command(), "trine").into_iter().skip(1) {
        for verb in noun.get_subcommands().map(clap::Command::get_name) {
            let Some((_, common)) = families.iter().find(|(verbs, _)| verbs.contains(&verb)) else { continue };
            verbs_count += 1;
            for word in *common {
                assert_eq!(noun.find_subcommand(word).map(clap::Command::get_name), Some(verb), "{path} {word}");
            }
        }
        if noun.find_subcommand("list").is_some() && path != "trine delete" {
            assert_eq!(meaning(&format!("{path} --json")), meaning(&format!("{path} list --json")));
            let help = read(&format!("{path} --help")).unwrap_err().to_string();
            let help = Vec::from_iter(help.split_whitespace()).join(" ");
            assert!(help.contains("[COMMAND]") && help.contains("This is the default"), "{help}");
        }
    }
    assert!(verbs_count >= 24, "{verbs_count}");
}

#[test]
fn list_may_be_left_out_or_added() {
    for (line, same) in [
        ("trine silence", "trine silence list"),
        ("trine admin --url n1 limits --tenant set", "trine admin limits show --tenant set --url n1"),
        ("trine keep --tenant add", "trine keep list --tenant add"),
        ("trine rules --tenant=a", "trine rules list --tenant a"),
        ("trine backup --from /a", "trine backup list --from /a"),
        ("trine admin tenants list --json", "trine admin tenants --json"),
        ("trine admin operations show op-7", "trine admin operations op-7"),
        ("trine admin settings list retention", "trine admin settings retention"),
        ("trine alerts --state firing ls", "trine alerts --state firing"),
    ] {
        assert_eq!(meaning(line), meaning(same));
    }
    for line in ["trine delete", "trine admin flush list", "trine admin tier list enable", "trine delete remove 7"] {
        assert_eq!(read(line).expect_err(line).exit_code(), 2);
    }
}

#[test]
fn an_unknown_word_leads_to_its_command() {
    for (line, expected) in [
        ("trine logs", &["`trine query logql`", "`trine tail`"][..]),
        ("trine Traces --since 1h", &["`trine query traceql`"]),
        ("trine serve", &["`trine dev`", "`trine node`"]),
        ("trine retention", &["retention.logs", "`trine admin settings retention`"]),
        ("trine admin --url n1 retention", &["retention.logs"]),
        ("trine balance", &["`trine admin settings balance`"]),
        ("trine mcp.enabled", &["`trine admin settings get mcp.enabled`"]),
        ("trine ledger", &["`trine admin ledger`"]),
        ("trine tokens", &["`trine admin token`"]),
        ("trine admin backups", &["`trine backup`"]),
        ("trine stauts", &["`trine status`"]),
        ("trine rules lod a.yml", &["`trine rules load`"]),
        ("trine admin settings sett a=b", &["`trine admin settings set`"]),
        ("trine admin limits remove a", &["NAME=off"]),
        ("trine delete remove 7", &["`trine delete cancel ID`"]),
        ("trine admin remove node-2", &["`trine admin drain NODE`"]),
        ("trine query {a=`b`}", &["promql, logql or traceql"]),
        ("trine xyzzy", &["`trine --help`"]),
    ] {
        let tips = tips(line);
        assert!(expected.iter().all(|part| tips.contains(part)), "{line}: {tips}");
        assert_eq!(tips.contains("trine dev"), line == "trine serve", "{line}: {tips}");
    }
}

#[test]
fn no_hint_proposes_a_deletion() {
    let trine = Cli::command();
    let commands = all(&trine, "trine");
    let mut words = Vec::from_iter(commands.iter().map(|(_, command)| command.get_name().to_owned()));
    words.extend(["delte", "del", "deploy", "select", "drp", "remov", "rm", "revok", "log"].map(str::to_owned));
    words.sort();
    words.dedup();
    for parent in ["trine", "trine admin", "trine rules", "trine admin token"] {
        let (_, command) = commands.iter().find(|(path, _)| path == parent).unwrap();
        for word in words.iter().filter(|word| command.find_subcommand(word).is_none()) {
            let tips = tips(&format!("{parent} {word}"));
            let mut proposed = tips.split(['`', '\'']).skip(1).step_by(2).flat_map(|command| command.split(' '));
            let harmful = ["delete", "drop", "remove", "remove-node", "revoke", "expire", "forget", "give-up", "stop"];
            assert!(!proposed.any(|word| harmful.contains(&word)), "{parent} {word}: {tips}");
        }
    }
}

#[test]
fn the_old_system_has_one_prefix_and_shares_are_percentages() {
    for (path, command) in all(&Cli::command(), "trine") {
        for flag in command.get_arguments().filter(|flag| flag.get_help_heading() == Some("Old system")) {
            let rest = flag.get_long().and_then(|name| name.strip_prefix("from-")).expect(&path);
            assert_eq!(flag.get_all_aliases(), Some(vec![format!("old-{rest}").as_str()]), "{path}");
        }
    }
    let compare = "trine compare --rules a --from-loki a";
    assert_eq!(
        meaning(&format!("{compare} --tolerance 5%")),
        meaning("trine compare --rules a --old-loki a --tolerance 0.05")
    );
    assert!(
        read(&format!("{compare} --tolerance 5")).is_err() && read(&format!("{compare} --tolerance 100%")).is_err()
    );
    for line in ["bench scale --churn 5", "admin configure-node n1 --weight 200", "demo --incident pod --share 5"] {
        assert_eq!(meaning(&format!("trine {line}%")), meaning(&format!("trine {line}")));
    }
}
