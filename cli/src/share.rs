//! Shares from 0 to 1, which flags and tables write in percent.

/// Reads `1%`. The sign is required, because `1` could also mean all.
pub(crate) fn parse(text: &str) -> Result<f64, &'static str> {
    let number = text.trim().strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    let percent = number.filter(|percent| (0.0..=100.0).contains(percent));
    percent.map(|percent| percent / 100.0).ok_or("write a percentage up to 100 with its sign, such as 1% or 0.5%")
}

/// Reads a whole number of percent for a flag that has always taken it without the sign, too.
pub(crate) fn whole_percent(text: &str) -> Result<u32, &'static str> {
    text.trim().trim_end_matches('%').trim_end().parse().map_err(|_| "write a whole percentage, such as 5% or 200%")
}

/// Writes a share with up to `decimals` digits after the point.
pub(crate) fn percent(share: f64, decimals: i32) -> String {
    let scale = 10_f64.powi(decimals);
    format!("{} %", (share * 100.0 * scale).round() / scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_shown_as_it_was_typed_and_needs_its_sign() {
        for (typed, shown) in [("7%", "7 %"), (" 0.07 % ", "0.07 %"), ("100%", "100 %"), ("0%", "0 %")] {
            assert_eq!(percent(parse(typed).unwrap(), 4), shown);
        }
        for text in ["1", "0.01", "", "%", "101%", "-1%", "NaN%", "0,5%"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
