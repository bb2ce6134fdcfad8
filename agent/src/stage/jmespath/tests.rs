//! Expressions against one document.
use super::*;
use crate::stage::json::write;

const DOCUMENT: &str = r#"{
    "shop": {"name": "Nord", "@id": 7, "open": true, "note": ""},
    "orders": [
        {"id": "a", "sum": 12.5, "items": [{"sku": "x"}, {"sku": "y"}]},
        {"id": "b", "sum": 3, "items": [{"sku": "z"}]},
        {"id": "c", "sum": 40}
    ],
    "zones": {"eu": {"load": {"now": 1}}, "us": {"load": {"now": 2}}},
    "counts": [1, 2, 3, 4]
}"#;

#[test]
fn expressions_give_their_values() {
    let document: Value = serde_json::from_str(DOCUMENT).unwrap();
    for (expression, expected) in [
        ("shop.name", "Nord"),
        ("shop.\"@id\"", "7"),
        ("shop.missing.deeper", "null"),
        ("orders[-1].id", "c"),
        ("orders[9]", "null"),
        ("orders[*].id", r#"["a","b","c"]"#),
        ("orders[*].items[*].sku", r#"[["x","y"],["z"]]"#),
        ("orders[].items[].sku", r#"["x","y","z"]"#),
        ("orders[*].items[0].sku", r#"["x","z"]"#),
        ("orders[*].id | [1]", "b"),
        ("zones.*.load.now", "[1,2]"),
        ("counts[1:3]", "[2,3]"),
        ("counts[::-2]", "[4,2]"),
        ("counts[-9:-3]", "[1]"),
        ("orders[?sum >= `12.5` && id != 'c'].id", r#"["a"]"#),
        ("orders[?!items].id", r#"["c"]"#),
        ("orders[?sum == `3.0`] | [0].id", "b"),
        ("counts[?@ < `3`]", "[1,2]"),
        ("shop.note || shop.missing || 'none'", "none"),
        ("shop.open && (shop.note || shop.name)", "Nord"),
        ("[shop.name, counts[0]]", r#"["Nord",1]"#),
        ("orders[:2].{key: id, first: items[0].sku}", r#"[{"key":"a","first":"x"},{"key":"b","first":"z"}]"#),
        ("orders[0].[id, sum]", r#"["a",12.5]"#),
        ("missing.[a]", "null"),
        ("[abs(`-2`), ceil(`1.2`), floor(`1.8`), sum(counts), avg(counts), avg(`[]`)]", "[2,2,1,10,2.5,null]"),
        ("[contains(counts, `2`), contains(shop.name, 'or'), starts_with(shop.name, 'o')]", "[true,true,false]"),
        ("[ends_with(shop.name, 'd'), length(shop.name), length(zones), type(shop.open)]", r#"[true,4,2,"boolean"]"#),
        ("join('+', reverse(sort(keys(zones))))", "us+eu"),
        ("[max(counts), min(orders[].id), max_by(orders, &sum).id, min_by(orders, &sum).id]", r#"[4,"a","c","b"]"#),
        ("sort_by(orders, &sum)[].id", r#"["b","a","c"]"#),
        ("map(&items[1].sku, orders)", r#"["y",null,null]"#),
        ("values(merge(zones.eu.load, zones.us.load))", "[2]"),
        ("[not_null(missing, to_number('1.50')), to_string(counts[0]), to_array(`1`)]", r#"[1.5,"1",[1]]"#),
        ("length(missing)", "wrong type"),
        ("sort([shop.name, `1`])", "wrong type"),
    ] {
        let node = parse(expression).unwrap_or_else(|fault| panic!("{expression}: {fault}"));
        let mut buffer = String::new();
        let value = node.evaluate(&document);
        let text = value.as_ref().map_or("wrong type", |value| write::text(value, &mut buffer).unwrap_or("null"));
        assert_eq!(text, expected, "{expression}");
    }
}

#[test]
fn only_keys_and_indexes_from_the_start_make_a_path() {
    let path = |expression: &str| parse(expression).unwrap().as_path();
    let key = |name: &str| PathPart::Key(name.to_owned());
    assert_eq!(path("a.\"b c\"[2].d"), Some(vec![key("a"), key("b c"), PathPart::Index(2), key("d")]));
    assert_eq!((path("a[-1]"), path("a[*].b"), path("a || b")), (None, None, None));
}

#[test]
fn a_fault_names_its_place_or_function() {
    for (expression, fault) in [
        ("a[", Fault::Unfinished),
        ("", Fault::Unfinished),
        ("user-name", Fault::Unexpected { position: 5 }),
        ("@timestamp", Fault::Unexpected { position: 2 }),
        ("a[::0]", Fault::Unexpected { position: 5 }),
        ("lower(a)", Fault::UnknownFunction { name: "lower".to_owned() }),
        ("join(a)", Fault::Arguments { name: "join".to_owned(), count: 1 }),
        (&"(".repeat(256), Fault::Unfinished),
        (&"(".repeat(100_000), Fault::TooLong),
    ] {
        assert_eq!(parse(expression), Err(fault), "{expression}");
    }
}
