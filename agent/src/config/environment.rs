//! Variables of the environment in the file, for `-config.expand-env`.
//!
//! Only `${…}` is replaced, so `$1` in a rule stays. `$$`, `\\` and `\/` lose their first character, as in Promtail.
use trine_query::go::yaml;

/// References inside the defaults of references.
const DEPTH_MAX: usize = 8;

/// Gives the value of a variable.
pub(super) type Variables<'v> = &'v dyn Fn(&str) -> Option<String>;

/// Replaces the references in a text. The error names the line of one that cannot be read.
pub(super) fn expand(text: &str, variables: Variables<'_>) -> Result<String, yaml::Error> {
    expand_within(text, variables, 0).map_err(|start| {
        let (before, behind) = text.split_at(start);
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        let reference: String =
            behind.split_inclusive(['}', '\n']).next().unwrap_or_default().chars().take(60).collect();
        let reference = reference.trim_end();
        let message =
            format!("cannot replace {reference:?}; write ${{NAME}}, ${{NAME:-default}}, or $$ for a dollar sign");
        yaml::Error::new((line as u64, column as u64), message)
    })
}

/// The error is the offset of the reference.
fn expand_within(text: &str, variables: Variables<'_>, depth: usize) -> Result<String, usize> {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(offset) = rest.find(['$', '\\']) {
        out.push_str(&rest[..offset]);
        rest = &rest[offset..];
        let len = match rest.as_bytes() {
            [b'$', b'$', ..] | [b'\\', b'\\' | b'/', ..] => {
                out.push_str(&rest[1..2]);
                2
            }
            [b'$', b'{', ..] => {
                let start = text.len() - rest.len();
                let end = closing_brace(rest).filter(|_| depth < DEPTH_MAX).ok_or(start)?;
                out.push_str(&value(&rest[2..end], variables, depth).ok_or(start)?);
                end + 1
            }
            _ => {
                out.push_str(&rest[..1]);
                1
            }
        };
        rest = &rest[len..];
    }
    Ok(out + rest)
}

/// Offset of the brace that ends the reference at the start of a text.
fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 0usize;
    let line = text.split('\n').next()?;
    line.match_indices(['{', '}']).find_map(|(offset, brace)| {
        if brace == "}" {
            open = open.saturating_sub(1);
        } else if line[..offset].ends_with('$') {
            open += 1;
        }
        (open == 0).then_some(offset)
    })
}

/// Value of the text between the braces, with a shell's operators for defaults, case and parts.
fn value(reference: &str, variables: Variables<'_>, depth: usize) -> Option<String> {
    let name_len = reference.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(reference.len());
    let (name, operation) = reference.split_at(name_len);
    if name.is_empty() {
        return None;
    }
    let value = variables(name).unwrap_or_default();
    if let Some(default) = [":-", ":=", "="].iter().find_map(|operator| operation.strip_prefix(operator)) {
        let default = expand_within(default, variables, depth + 1).ok()?;
        return Some(if value.is_empty() { default } else { value });
    }
    match operation {
        "" => Some(value),
        "^^" => Some(value.to_uppercase()),
        ",," => Some(value.to_lowercase()),
        _ => {
            let range = operation.strip_prefix(':')?;
            let (start, len) = range.split_once(':').map_or((range, None), |(start, len)| (start, Some(len)));
            let len = len.map_or(Ok(usize::MAX), str::parse).ok()?;
            Some(value.chars().skip(start.parse().ok()?).take(len).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> Result<String, yaml::Error> {
        expand(text, &|name| (name == "HOST").then(|| "Nöde-$1".to_owned()))
    }

    #[test]
    fn references_in_braces_are_replaced() {
        for (text, expected) in [
            ("a: ${HOST}/${NONE}.", "a: Nöde-$1/."),
            ("$HOST $1 ^a$ $", "$HOST $1 ^a$ $"),
            ("$${1} ${1}", "${1} "),
            (r"\\d \d \/ \", r"\d \d / \"),
            ("${NONE:-http://a:1} ${HOST:=b} ${NONE=c}", "http://a:1 Nöde-$1 c"),
            ("{a: ${NONE:-${HOST}}}", "{a: Nöde-$1}"),
            ("${HOST^^} ${HOST,,} ${HOST:1:3} ${HOST:5}", "NÖDE-$1 nöde-$1 öde $1"),
        ] {
            assert_eq!(expanded(text).unwrap(), expected);
        }
    }

    #[test]
    fn a_reference_that_cannot_be_read_is_named_with_its_line() {
        let deep = format!("{}{}", "${A:-".repeat(100), "}".repeat(100));
        for reference in ["${HOST", "${}", "${HOST:default}", "${HOST%-*}", &deep] {
            let error = expanded(&format!("a: 1\né: {reference}\nb: {{}}\n")).unwrap_err();
            assert_eq!((error.line, error.column), (2, 4), "{error}");
            assert!(error.message.contains(&reference[..3]), "{error}");
        }
    }
}
