//! The recorded run: what was sent, what was asked, and what Tempo answered.
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::answer::Answer;
use super::questions::Question;

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/differential_traces");
/// Most bytes of the file, so that the repository stays small.
const BYTES_MAX: usize = 100_000;
const LEVEL: i32 = 19;

/// A run with a Tempo.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) requests: Vec<Value>,
    pub(crate) asked: Vec<(Question, Answer)>,
}

impl Sample {
    pub(crate) fn read(name: &str) -> Self {
        let packed = std::fs::read(format!("{DIR}/{name}.json.zst")).expect("the sample can be read");
        let text = zstd::decode_all(&*packed).expect("the sample is zstd");
        serde_json::from_slice(&text).expect("the sample is JSON")
    }

    pub(crate) fn write(&self, name: &str) {
        let text = serde_json::to_vec(self).expect("the sample becomes JSON");
        let packed = zstd::encode_all(&*text, LEVEL).expect("the sample can be packed");
        assert!(packed.len() < BYTES_MAX, "the sample has {} bytes: record fewer questions", packed.len());
        std::fs::write(format!("{DIR}/{name}.json.zst"), packed).expect("the sample can be written");
    }
}
