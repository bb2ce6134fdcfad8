//! Finds trace ids by their form, because each logging library has its own name for the field.

const DIGITS: usize = 32;
/// Programs cut the leading zeros of an id. A number with fewer digits is far more often a count.
const DIGITS_MIN: usize = 12;
const SHORT_ID_MIN: u128 = 1 << (4 * (DIGITS_MIN - 1));

/// The numbers in a text that may be trace ids. Their hexadecimal digits may have any case.
///
/// A word of digits counts by itself. So do the last 32 digits up to the end of each word, across dashes: UUIDs and
/// X-Ray's ids have dashes within, and an escape such as `%22` puts digits in front of an id.
pub fn ids_in(text: &[u8]) -> impl Iterator<Item = u128> {
    let runs = text.split(|byte| !byte.is_ascii_hexdigit() && *byte != b'-');
    runs.filter(|run| run.len() >= DIGITS_MIN).flat_map(|run| {
        let (mut last, mut digits) = (0_u128, 0_usize);
        run.split(|byte| *byte == b'-').flat_map(move |word| {
            last = append(last, word);
            digits += word.len();
            let alone = if word.len() < DIGITS { append(0, word) } else { 0 };
            let joined = (digits >= DIGITS && last != 0).then_some(last);
            joined.into_iter().chain((alone >= SHORT_ID_MIN).then_some(alone))
        })
    })
}

/// Appends digits to a number, of which the last 32 digits remain.
fn append(number: u128, digits: &[u8]) -> u128 {
    let values = digits.iter().filter_map(|digit| char::from(*digit).to_digit(16));
    values.fold(number, |number, value| (number << 4) | u128::from(value))
}
