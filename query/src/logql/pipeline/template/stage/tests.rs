//! Sprig's functions, on a made-up machine in Tokyo.
use std::cell::Cell;

use super::*;

struct Machine {
    zone: Zone,
    seed: Cell<u64>,
}

impl Host for Machine {
    fn variable(&self, name: &str) -> String {
        if name == "SITE" { "tokyo".to_owned() } else { String::new() }
    }

    fn random(&self) -> u64 {
        self.seed.set(xxhash_rust::xxh64::xxh64(b"", self.seed.get()));
        self.seed.get()
    }
}

impl StageScope for Machine {
    fn field(&self, name: &str) -> Option<&str> {
        (name == "Value").then_some(r#"{"a":{"b":1},"list":[{"c":2}]}"#)
    }

    fn fields(&self, each: &mut dyn FnMut(&str, &str)) {
        each("Value", self.field("Value").unwrap());
    }

    fn local_zone(&self) -> &Zone {
        &self.zone
    }

    fn digest(&self, digest: Digest, text: &str) -> String {
        format!("{digest:?}({text})")
    }
}

/// Renders at 2023-11-14 22:13:20 UTC.
fn render(template: &str) -> Result<String, TemplateError> {
    let machine = Machine { zone: Zone::named("Asia/Tokyo").unwrap(), seed: Cell::new(1) };
    StageTemplate::parse(template)?.render(&machine, 1_700_000_000_000_000_000)
}

fn check(cases: &[(&str, &str)]) {
    let wrong = |(template, expected): &(&str, &str)| {
        let made = render(template).unwrap_or_else(|error| error.message);
        (made != *expected).then(|| format!("{template}\n   {expected}\n   {made}\n"))
    };
    let wrong: String = cases.iter().filter_map(wrong).collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn names_change_their_spelling() {
    for (text, snake, camel) in [
        ("FirstName", "first_name", "FirstName"),
        ("HTTPServer", "http_server", "Httpserver"),
        ("http_server", "http_server", "HttpServer"),
        ("NoHTTPS", "no_https", "NoHTTPS"),
        ("GO_PATH", "go_path", "GoPath"),
        ("_a--b c_", "_a__b_c_", "_A-BC_"),
        ("HTTP2XX", "http2_xx", "Http2XX"),
        ("http2xx", "http_2xx", "Http2xx"),
        ("Bld4Floor3rd", "bld4_floor_3rd", "Bld4Floor3rd"),
        ("Duration2m3s", "duration_2m3s", "Duration2m3s"),
        ("user.ÄnderungID", "user.änderung_id", "User.ÄnderungID"),
        ("", "", ""),
    ] {
        let made = render(&format!("{{{{ snakecase {text:?} }}}} {{{{ camelcase {text:?} }}}}"));
        assert_eq!(made.unwrap(), format!("{snake} {camel}"));
    }
}

#[test]
fn texts() {
    check(&[
        (
            r#"{{ kebabcase "FirstName" }} {{ swapcase "aB c" }} {{ untitle "AB CD" }} {{ initials "a bc" }}"#,
            "first-name Ab C aB cD ab",
        ),
        (r#"{{ abbrevboth 5 10 "1234 5678 9123" }} {{ abbrevboth 20 8 "1234 5678 9123" }}"#, "...5678... ... 9123"),
        (r#"{{ wrap 5 "ab cd efghijk l" }} {{ wrapWith 3 "|" "abcdefg h" }}"#, "ab cd\nefghijk\nl abc|def|g h"),
        (r#"{{ plural "a" "b" 1 }}{{ plural "a" "b" 0 }} {{ trimall "-" "-x-" }} {{ toString .gone }}"#, "ab x <nil>"),
        (r#"{{ adler32sum "Wikipedia" }} {{ sha1sum "a" }} {{ regexQuoteMeta "a.b-c" }}"#, r"300286872 Sha1(a) a\.b-c"),
        (r#"{{ b32enc "foobar" }} {{ b32dec "MZXW6YTBOI======" }}"#, "MZXW6YTBOI====== foobar"),
        (
            r#"{{ b32dec "MZXW6" }}, {{ b64dec "YQ" }}"#,
            "illegal base32 data at input byte 0, illegal base64 data at input byte 0",
        ),
        (
            r#"{{ regexSplit "" "abc" -1 }} {{ regexSplit "," ",a," -1 | len }} {{ regexMatch "[" "a" }}"#,
            "[a b c] 3 false",
        ),
        (r#"{{ (splitn "" 2 "abc")._1 }} {{ join "," "a" }} {{ list 1 nil 2 | join "," }}"#, "bc a 1,2"),
        (
            r#"{{ clean "/a//b/../../../c/." }} {{ clean "a/../../b" }} {{ dir "a//b/" }} {{ base "/" }} {{ isAbs "a" }}"#,
            "/c ../b a/b / false",
        ),
        (
            r#"{{ urlParse "HTTP://u:p@[::1]:80/a%20b+c?q=1#f" }} {{ (urlParse "/a:b?c").path }} {{ (urlParse "mailto:a").opaque }}"#,
            "map[fragment:f host:[::1]:80 hostname:::1 opaque: path:/a b+c query:q=1 scheme:http userinfo:u:p] /a:b a",
        ),
    ]);
}

#[test]
fn lists_and_values() {
    check(&[
        (r#"{{ list 1 "1" 1 2 | uniq }} {{ without (list 1 2 3) 2 "3" }} {{ has 1 nil }}"#, "[1 1 2] [1 3] false"),
        (
            "{{ concat (append (list 1) 2) (prepend (list 4) 3) | chunk 3 }} {{ mustSlice (list 1 2) 1 }}",
            "[[1 2 3] [4]] [2]",
        ),
        ("{{ until 3 }} {{ until -2 }} {{ untilStep 3 8 2 }} {{ untilStep 0 1 0 }}", "[0 1 2] [0 -1] [3 5 7] []"),
        ("{{ seq 3 }}, {{ seq 2 -1 }}, {{ seq 0 2 5 }}, {{ seq 5 1 0 }}", "1 2 3, 2 1 0 -1, 0 2 4, "),
        (
            r#"{{ kindIs "string" .Value }} {{ kindOf (fromJson .Value) }} {{ kindOf .gone }} {{ typeOf 1.5 }}"#,
            "true map invalid float64",
        ),
        (r#"{{ all 1 "" }} {{ any 0 "a" }} {{ deepEqual (list 1) (list 1) }}"#, "false true true"),
        (
            r#"{{ atoi "08" }} {{ atoi "1.5" }} {{ int64 "0x10" }} {{ toDecimal "0777" }} {{ add1f 0.14 }}"#,
            "8 0 16 511 1.14",
        ),
        (
            r#"{{ dict "a" (list 1 "<") "b" dict | toPrettyJson }}"#,
            "{\n  \"a\": [\n    1,\n    \"\\u003c\"\n  ],\n  \"b\": {}\n}",
        ),
        (
            "{{ list 1e20 1e21 1e-7 nil now | toJson }}",
            r#"[100000000000000000000,1e+21,1e-7,null,"2023-11-15T07:13:20+09:00"]"#,
        ),
    ]);
}

#[test]
fn a_changed_map_is_seen_wherever_it_is_held() {
    let with_json = |rest: &str| format!("{{{{ $j := fromJson .Value }}}}{rest}");
    check(&[
        (
            &with_json(r#"{{ dig "a" "b" 0 $j }} {{ dig "x" "b" 0 $j }} {{ pick $j "a" }} {{ omit $j "a" | keys }}"#),
            "1 0 map[a:map[b:1]] [list]",
        ),
        (&with_json(r#"{{ pluck "b" $j.a $j }} {{ values $j.a }}"#), "[1] [1]"),
        (
            &with_json(r#"{{ $_ := unset $j "list" }}{{ $_ := set $j.a "c" 2 }}{{ toJson $j }}"#),
            r#"{"a":{"b":1,"c":2}}"#,
        ),
        (
            &with_json(
                r#"{{ $same := $j }}{{ $copy := deepCopy $j }}{{ $_ := set $j.a "b" 5 }}{{ $_ := set $same "n" 6 }}{{ $same.a.b }}{{ $j.n }}{{ $copy.a.b }}"#,
            ),
            "561",
        ),
        (&with_json(r#"{{ range $j.list }}{{ $_ := set . "c" 3 }}{{ .c }}{{ end }}{{ $j.list }}"#), "3[map[c:3]]"),
        (
            &with_json(
                r#"{{ $_ := merge $j.a (dict "b" 7 "c" 8) }}{{ $j.a }} {{ (mergeOverwrite $j (dict "a" (dict "b" 7))).a }}"#,
            ),
            "map[b:1 c:8] map[b:7 c:8]",
        ),
        (r#"{{ with 1 }}{{ $_ := set $ "new" 1 }}{{ end }}{{ .new }}"#, "1"),
        (r#"{{ $d := dict }}{{ $_ := set $d "self" $d }}{{ $d }}"#, "map[self:map[]]"),
    ]);
}

#[test]
fn times_are_in_the_zone_of_the_machine() {
    check(&[
        (r#"{{ now }} {{ date "15:04" 0 }} {{ now.UTC.Local.Hour }}"#, "2023-11-15 07:13:20 +0900 JST 09:00 7"),
        (r#"{{ toDate "2006-01-02 15" "1970-01-01 09" | unixEpoch }} {{ dateInZone "15" 0 "Local" }}"#, "0 09"),
        (r#"{{ htmlDate now }} {{ htmlDateInZone now "UTC" }}"#, "2023-11-15 2023-11-14"),
        (r#"{{ now | dateModify "-1.5h" | ago }} {{ now | dateModify "soon" | ago }}"#, "1h30m0s 0s"),
        (r#"{{ duration "95" }} {{ durationRound "2h10m" }} {{ durationRound "2400h5s" }}"#, "1m35s 2h 3mo"),
    ]);
}

#[test]
fn the_machine_gives_variables_and_random_numbers() {
    check(&[
        (r#"{{ env "SITE" }} {{ expandenv "$SITE-${SITE}x$NONE$1 $ ${} ${a" }}"#, "tokyo tokyo-tokyox $  a"),
        (r#"{{ regexMatch "^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$" uuidv4 }}"#, "true"),
        (r#"{{ regexMatch "^[a-zA-Z]{40}[0-9]{40}$" (print (randAlpha 40) (randNumeric 40)) }}"#, "true"),
        (
            r#"{{ randInt -3 -2 }} {{ randBytes 3 | len }} {{ shuffle "cab" | splitList "" | sortAlpha }}"#,
            "-3 4 [a b c]",
        ),
    ]);
}

#[test]
fn failures_and_bounds_have_a_reason() {
    for (template, reason) in [
        (r#"{{ fail "no way" }}"#, "error calling fail: no way"),
        (r#"{{ mustDateModify "soon" now }}"#, "invalid duration"),
        (r#"{{ mustToDate "2006" "x" }}"#, "parsing time"),
        (r#"{{ mustFromJson "{" }}"#, "error calling mustFromJson"),
        (r#"{{ semver "1.0.0" }}"#, "function \"semver\" not defined; the agent lacks Sprig's functions of versions"),
        ("{{ until 9999999999 }}", "a list has more than 65536 items"),
        ("{{ range 9999 }}{{ $_ := until 60000 }}{{ end }}", "too"),
        ("{{ randAscii 9999999999 }}", "4096 at most"),
        ("{{ chunk 0 (list 1) }}", "the size must be 1 or more"),
        (r#"{{ wrapWith 1 (repeat 9999 "x") (repeat 9999 "y") }}"#, "text is too long"),
        (r#"{{ printf "%999d" (until 9999) }}"#, "text is too long"),
        (r#"{{ $d := dict }}{{ range 999 }}{{ $_ := set $d "a" $d }}{{ end }}"#, "nested too deep"),
    ] {
        let message = render(template).unwrap_err().message;
        assert!(message.contains(reason), "{template}: {message}");
    }
}

proptest::proptest! {
    #[test]
    fn no_text_makes_a_function_panic(text in r"[aZ2é日_. =/:%$\{\}\[\]@+\n-]{0,20}", from in -2..12i64, width in -2..12i64) {
        let names = [TextFunction::NAMES, SplitFunction::NAMES, AddressFunction::NAMES, HostFunction::NAMES];
        for name in names.concat() {
            let text = format!("{text:?}");
            for arguments in [text.clone(), format!("{width} {text}"), format!("{from} {width} {text}"), format!("\"\" {width} {text}")] {
                drop(render(&format!("{{{{ {name} {arguments} }}}}")));
            }
        }
    }
}
