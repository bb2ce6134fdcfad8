//! CSV, quoted as in RFC 4180, with the line ends of Unix.

/// One row. Unless `is_raw`, a cell that a spreadsheet would run gets a `'` before it.
pub(super) fn row(cells: impl IntoIterator<Item = impl AsRef<str>>, is_raw: bool) -> String {
    let cell = |text: &str| {
        let guard = if !is_raw && is_formula(text) { "'" } else { "" };
        let quote = if text.contains(['"', ',', '\n', '\r']) { "\"" } else { "" };
        format!("{quote}{guard}{}{quote}", text.replace('"', "\"\""))
    };
    cells.into_iter().map(|text| cell(text.as_ref())).collect::<Vec<_>>().join(",") + "\n"
}

/// Numbers such as `-2` and `+Inf` are no formulas, and neither is a sign alone.
fn is_formula(text: &str) -> bool {
    let text = text.trim_start();
    text.len() > 1 && text.starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err()
}

/// The row of heads. A label with the name of another column gets a prefix.
pub(super) fn head(labels: &[&str], others: [&str; 2], is_raw: bool) -> String {
    let label = |name: &&str| if others.contains(name) { format!("label_{name}") } else { (*name).to_owned() };
    row(labels.iter().map(label).chain(others.map(str::to_owned)), is_raw)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_become_text_and_numbers_stay() {
        let cells = ["=1+2", "@SUM(1,2)", "-2+3", "\t+A1", "-2.5", "+Inf", "-", "a=b"];
        assert_eq!(row(cells, false), "'=1+2,\"'@SUM(1,2)\",'-2+3,'\t+A1,-2.5,+Inf,-,a=b\n");
        assert_eq!(row(cells, true), row(cells, false).replace('\'', ""));
    }
}
