//! A recorded run: the data, some questions and Loki's answers. It is made up here and holds nobody's data.
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::answer::Answer;
use super::data::Batch;
use super::deletes::Delete;
use super::request::Request;

/// Says that a run with a real Loki writes the sample anew.
pub(crate) const RECORD: &str = "TRINE_RECORD";
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/differential_logs/sample.json.zst");
const LEVEL: i32 = 19;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) batches: Vec<Batch>,
    pub(crate) deletes: Vec<Delete>,
    pub(crate) questions: Vec<(Request, Answer)>,
}

impl Sample {
    pub(crate) fn read() -> Self {
        let bytes = std::fs::read(FILE).unwrap_or_else(|e| panic!("read {FILE}: {e}"));
        let json = zstd::decode_all(bytes.as_slice()).expect("the sample is zstd");
        serde_json::from_slice(&json).expect("the sample is JSON")
    }

    pub(crate) fn write(&self) {
        let json = serde_json::to_vec(self).expect("the sample can be JSON");
        let bytes = zstd::encode_all(json.as_slice(), LEVEL).expect("the sample can be compressed");
        std::fs::write(Path::new(FILE), &bytes).unwrap_or_else(|e| panic!("write {FILE}: {e}"));
        println!("wrote {} questions, {} bytes", self.questions.len(), bytes.len());
    }
}
