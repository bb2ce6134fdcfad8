//! The texts of a trace id: up to 32 hexadecimal digits of one case.
//!
//! An id has few such texts, so the filters of blocks can be asked for each. Mixed case would give it thousands.

const DIGITS: usize = 32;
const LOWER: u8 = 0x10;
const UPPER: u8 = 0x20;

/// The value of each digit, with a bit for its case. Other bytes have both bits.
const TABLE: [u8; 256] = {
    let mut table = [LOWER | UPPER; 256];
    let mut value = 0;
    while value < 16 {
        if value < 10 {
            table[(b'0' + value) as usize] = value;
        } else {
            table[(b'a' + value - 10) as usize] = value | LOWER;
            table[(b'A' + value - 10) as usize] = value | UPPER;
        }
        value += 1;
    }
    table
};

/// Reads an id without a branch for each digit, which would be hard to predict. An empty text is 0.
pub(super) fn parse(text: &str) -> Option<u128> {
    if text.len() > DIGITS {
        return None;
    }
    let digits = text.bytes().map(|byte| TABLE[usize::from(byte)]);
    let (id, cases) = digits.fold((0u128, 0u8), |(id, cases), digit| (id << 4 | u128::from(digit & 15), cases | digit));
    (cases < (LOWER | UPPER)).then_some(id)
}

/// The usual text: 32 digits in lower case.
pub(super) fn text(id: u128) -> String {
    format!("{id:032x}")
}

/// All texts of an id other than 0.
pub(super) fn spellings(id: u128) -> impl Iterator<Item = String> {
    let shortest = DIGITS - id.leading_zeros() as usize / 4;
    (shortest..=DIGITS).flat_map(move |width| [format!("{id:0width$x}"), format!("{id:0width$X}")])
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_text_is_an_id_exactly_if_it_is_one_of_its_spellings(text in "0{0,32}[19afAFgé]{1,4}") {
            let spelled = u128::from_str_radix(&text, 16).ok().filter(|id| spellings(*id).any(|known| known == text));
            assert_eq!(parse(&text), spelled);
        }
    }
}
