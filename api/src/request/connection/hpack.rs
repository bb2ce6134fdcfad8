//! HPACK (RFC 7541), the compression of headers over HTTP/2: reading what a client sends.
use std::collections::VecDeque;

use bytes::Bytes;

/// Name and value of a header.
pub(super) type Field = (Bytes, Bytes);

/// Bytes that a client's table may hold, unless the server allows more. It does not.
const TABLE_BYTES_MAX: usize = 4 << 10;
/// Bytes that each field counts beyond its text.
const FIELD_BYTES: usize = 32;

/// Fields that need no table; the first one has the number 1.
const STATIC: [(&str, &str); 61] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];

/// The table that a client's headers refer to.
#[derive(Debug)]
pub(super) struct Table {
    /// The newest field comes first.
    fields: VecDeque<Field>,
    bytes: usize,
    bytes_max: usize,
}

impl Default for Table {
    fn default() -> Self {
        Self { fields: VecDeque::new(), bytes: 0, bytes_max: TABLE_BYTES_MAX }
    }
}

/// Bytes that a field counts in limits.
pub(super) fn size((name, value): &Field) -> usize {
    name.len() + value.len() + FIELD_BYTES
}

impl Table {
    /// Reads the headers of one request. `None` if they are damaged or larger than `size_max`; the connection is lost then.
    pub(super) fn read(&mut self, mut block: &[u8], size_max: usize) -> Option<Vec<Field>> {
        let (mut fields, mut read_size) = (Vec::new(), 0);
        while let Some(first) = block.first() {
            let field = match first {
                128.. => self.get(integer(&mut block, 7)?)?,
                32..64 => {
                    let bytes_max = integer(&mut block, 5)?;
                    self.bytes_max = (bytes_max <= TABLE_BYTES_MAX).then_some(bytes_max)?;
                    self.shrink();
                    continue;
                }
                64..128 => {
                    let field = self.literal(&mut block, 6)?;
                    self.keep(field.clone());
                    field
                }
                _ => self.literal(&mut block, 4)?,
            };
            read_size += size(&field);
            if read_size > size_max {
                return None;
            }
            fields.push(field);
        }
        Some(fields)
    }

    fn get(&self, number: usize) -> Option<Field> {
        let index = number.checked_sub(1)?;
        match STATIC.get(index) {
            Some((name, value)) => Some((Bytes::from_static(name.as_bytes()), Bytes::from_static(value.as_bytes()))),
            None => self.fields.get(index - STATIC.len()).cloned(),
        }
    }

    fn literal(&self, block: &mut &[u8], prefix_bits: u32) -> Option<Field> {
        let name = match integer(block, prefix_bits)? {
            0 => text(block)?,
            number => self.get(number)?.0,
        };
        Some((name, text(block)?))
    }

    fn keep(&mut self, field: Field) {
        self.bytes += size(&field);
        self.fields.push_front(field);
        self.shrink();
    }

    fn shrink(&mut self) {
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.fields.pop_back()
        {
            self.bytes -= size(&oldest);
        }
    }
}

/// Reads a number whose first bits share a byte with others.
fn integer(block: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let prefix_max = (1 << prefix_bits) - 1;
    let (first, mut rest) = block.split_first()?;
    let mut number = usize::from(*first) & prefix_max;
    if number == prefix_max {
        for shift in (0..28).step_by(7) {
            let (byte, after) = rest.split_first()?;
            rest = after;
            number += usize::from(byte & 127) << shift;
            if *byte < 128 {
                *block = rest;
                return Some(number);
            }
        }
        return None;
    }
    *block = rest;
    Some(number)
}

fn text(block: &mut &[u8]) -> Option<Bytes> {
    let is_coded = *block.first()? >= 128;
    let bytes_count = integer(block, 7)?;
    let (text, rest) = block.split_at_checked(bytes_count)?;
    *block = rest;
    if is_coded { huffman::decode(text).map(Bytes::from) } else { Some(Bytes::copy_from_slice(text)) }
}

mod huffman {
    //! The code of texts. It is canonical: codes of one length are consecutive, in the order of their bytes, and follow the
    //! shorter ones.
    use std::sync::LazyLock;

    const BITS_MAX: usize = 30;
    /// Number of the code that only fills the last byte.
    const END: usize = 256;
    /// Length of the code of each byte, and of [`END`].
    const BITS: [u8; 257] = [
        13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28,
        28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15,
        6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
        15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22,
        20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23,
        23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22,
        22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26,
        27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27,
        26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
    ];

    /// Codes by length.
    struct Code {
        /// Bytes in the order of their codes, and [`END`].
        symbols: Vec<u16>,
        /// For each length: its first code, and the place of that code's byte in `symbols`.
        first: [(u64, usize); BITS_MAX + 2],
    }

    static CODE: LazyLock<Code> = LazyLock::new(|| {
        let mut symbols: Vec<u16> = (0..=END as u16).collect();
        symbols.sort_by_key(|symbol| BITS[usize::from(*symbol)]);
        let mut first = [(0, 0); BITS_MAX + 2];
        for bits in 1..first.len() {
            let (code, place) = first[bits - 1];
            let count = BITS.iter().filter(|b| usize::from(**b) == bits - 1).count();
            first[bits] = ((code + count as u64) << 1, place + count);
        }
        Code { symbols, first }
    });

    impl Code {
        /// The symbol whose code begins the left end of `window`, and the length of the code.
        fn next(&self, window: u64) -> Option<(usize, usize)> {
            (5..=BITS_MAX).find_map(|bits| {
                let ((code, place), (_, end)) = (self.first[bits], self.first[bits + 1]);
                let offset = (window >> (64 - bits)).checked_sub(code)? as usize;
                (offset < end - place).then(|| (usize::from(self.symbols[place + offset]), bits))
            })
        }
    }

    pub(super) fn decode(coded: &[u8]) -> Option<Vec<u8>> {
        let mut text = Vec::with_capacity(coded.len() * 8 / 5);
        let mut coded = coded.iter();
        // The next bits, at the left end.
        let (mut window, mut window_bits) = (0u64, 0usize);
        loop {
            while window_bits <= 56
                && let Some(byte) = coded.next()
            {
                window |= u64::from(*byte) << (56 - window_bits);
                window_bits += 8;
            }
            match CODE.next(window) {
                Some((symbol, bits)) if bits <= window_bits && symbol != END => {
                    text.push(symbol as u8);
                    window <<= bits;
                    window_bits -= bits;
                }
                // Less than a byte of ones fills the end.
                _ => return (window_bits < 8 && window.count_ones() as usize == window_bits).then_some(text),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        let digits: Vec<char> = text.chars().filter(|c| !c.is_whitespace()).collect();
        digits.chunks(2).map(|pair| u8::from_str_radix(&pair.iter().collect::<String>(), 16).unwrap()).collect()
    }

    fn show(fields: &[Field]) -> Vec<String> {
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        fields.iter().map(|(name, value)| format!("{}={}", text(name), text(value))).collect()
    }

    /// The examples of RFC 7541, C.3 and C.4: the same three requests without and with Huffman's code.
    #[test]
    fn the_examples_of_the_standard_are_read() {
        let plain = [
            "828684410f7777772e6578616d706c652e636f6d",
            "828684be58086e6f2d6361636865",
            "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565",
        ];
        let coded = [
            "828684418cf1e3c2e5f23a6ba0ab90f4ff",
            "828684be5886a8eb10649cbf",
            "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
        ];
        for requests in [plain, coded] {
            let mut table = Table::default();
            let mut read = |request| show(&table.read(&hex(request), 1000).unwrap());
            let first = [":method=GET", ":scheme=http", ":path=/", ":authority=www.example.com"];
            assert_eq!(read(requests[0]), first);
            assert_eq!(read(requests[1]), [&first[..], &["cache-control=no-cache"]].concat());
            let last = [":method=GET", ":scheme=https", ":path=/index.html", first[3], "custom-key=custom-value"];
            assert_eq!(read(requests[2]), last);
            assert_eq!(table.bytes, 164);
        }
    }

    #[test]
    fn damaged_and_large_headers_are_refused() {
        for damaged in ["80", "be", "ff", "ffffffffffff", "00", "0003", "3fe21f", "4181ff", "418400000000", "0081fe00"]
        {
            assert_eq!(Table::default().read(&hex(damaged), 1000), None, "{damaged}");
        }
        // One byte stands for a header of 42 bytes.
        assert!(Table::default().read(&[0x82; 23], 1000).is_some());
        assert_eq!(Table::default().read(&[0x82; 24], 1000), None);
    }

    #[test]
    fn a_field_larger_than_the_table_empties_it() {
        let mut table = Table::default();
        table.read(&hex("410161"), 1000).unwrap();
        assert_eq!(table.fields.len(), 1);
        let long = [&[0x41, 127, 0x81, 31][..], &[b'a'; 4096]].concat();
        assert_eq!(table.read(&long, 10_000).unwrap()[0].1.len(), 4096);
        assert_eq!((table.fields.len(), table.bytes), (0, 0));
    }
}
