//! Variables of the environment in external labels.

/// Replaces `$NAME` and `${NAME}`, and `$$` by a dollar sign, as Go's `os.Expand` does.
pub(super) fn expand(text: &str, mut variable: impl FnMut(&str) -> String) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        let (name, behind) = name(after);
        match name {
            Some("$") => out.push('$'),
            Some(name) => out.push_str(&variable(name)),
            None if behind.len() == after.len() => out.push('$'),
            // Braces without a name are left out.
            None => {}
        }
        rest = behind;
    }
    out + rest
}

/// Name of the variable that follows a dollar sign, and the text behind it.
fn name(after: &str) -> (Option<&str>, &str) {
    if let Some(inside) = after.strip_prefix('{') {
        return match inside.split_once('}') {
            Some(("", behind)) => (None, behind),
            Some((name, behind)) => (Some(name), behind),
            None => (None, inside),
        };
    }
    let is_special = after.starts_with(|c: char| "*#$@!?-".contains(c) || c.is_ascii_digit());
    let len = if is_special {
        1
    } else {
        after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(after.len())
    };
    let (name, behind) = after.split_at(len);
    ((!name.is_empty()).then_some(name), behind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_replaced_as_by_a_shell() {
        let check =
            |text: &str, expected: &str| assert_eq!(expand(text, |name| format!("<{name}>")), expected, "{text}");
        check("plain", "plain");
        check("a-${POD_NAME}-b", "a-<POD_NAME>-b");
        check("$A$B.c", "<A><B>.c");
        check("5$$ $", "5$ $");
        check("${}x ${open", "x open");
        check("$1a ${é}", "<1>a <é>");
    }
}
