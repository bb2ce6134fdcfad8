//! Tests of the reader. Most run it step by step on real files, with an outbox in memory and a clock of their own.
mod bad_input;
mod bounds;
mod disk;
mod idle;
mod kubelet;
mod model;
mod outbox;
mod rig;
mod rotation;
mod starts;
mod strays;

#[test]
fn any_bytes_are_survived() {
    use rand::{RngExt, SeedableRng};
    let alphabet = b"\x01\x01\0\0\n/{},[]*?\\-.19a: ";
    let mut random = rand::rngs::StdRng::seed_from_u64(1);
    let (panicked, tried) = (0..500).fold((Vec::new(), 0), |(mut panicked, tried), length| {
        let bytes: Vec<u8> = (0..length % 60).map(|_| alphabet[random.random_range(0..alphabet.len())]).collect();
        panicked.extend(std::panic::catch_unwind(|| super::fuzz(&bytes)).is_err().then_some(bytes));
        (panicked, tried + 1)
    });
    assert_eq!((panicked, tried), (Vec::new(), 500));
}
