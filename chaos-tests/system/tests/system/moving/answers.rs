//! A fixed set of queries, and digests of their answers.
use std::collections::BTreeMap;

use serde_json::Value;
use trine_protocol::remote_read::{LabelMatcher, Query, ReadRequest};
use trine_protocol::snappy;
use trine_test_kit::Http;
use xxhash_rust::xxh3::xxh3_128;

use super::data::{HOUR_MS, HOURS, TRACES};

/// A tenant of a cluster, and the start of its data.
#[derive(Clone, Copy)]
pub(crate) struct Asked<'a> {
    pub(crate) http: &'a Http,
    pub(crate) tenant: &'a str,
    pub(crate) start_ms: i64,
}

/// Path, and parameters beside the times.
const QUERIES: &[(&str, &[(&str, &str)])] = &[
    ("/api/v1/query_range", &[("query", "rate(kept_orders_total[5m])")]),
    ("/api/v1/query_range", &[("query", "max by (pod) (max_over_time(kept_load_3[10m]))")]),
    ("/api/v1/query_exemplars", &[("query", "kept_orders_total")]),
    ("/api/v1/metadata", &[("metric", "kept_orders_total")]),
    ("/loki/api/v1/query_range", &[("query", "{pod=\"1\"}"), ("limit", "5000")]),
    ("/loki/api/v1/query_range", &[("query", "sum by (pod, user) (count_over_time({service_name=\"shop\"}[10m]))")]),
    ("/api/search", &[("q", "{ event:name = \"retry\" && link.cause = \"batch\" }"), ("spss", "100")]),
];

impl Asked<'_> {
    /// The part of a JSON answer that does not depend on the cluster's work.
    pub(crate) async fn json(self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let [start, end] = [0, HOURS].map(|hours| ((self.start_ms + hours * HOUR_MS) / 1000).to_string());
        let parameters = [parameters, &[("start", &start), ("end", &end), ("step", "600")]].concat();
        let mut answer = self.http.get_with(path, &parameters, &[("x-scope-orgid", self.tenant)]).await.json();
        let place = ["/data/result", "/data", "/traces"].into_iter().find(|place| answer.pointer(place).is_some());
        let found = answer.pointer_mut(place.unwrap()).unwrap().take();
        assert!(found.to_string().len() > 2, "{path} {parameters:?} has an empty answer");
        found
    }

    /// The samples of some metrics, byte for byte as they are stored.
    pub(crate) async fn stored(self, names: &str) -> Vec<u8> {
        let matchers = vec![LabelMatcher { kind: 2, name: "__name__".into(), value: names.into() }];
        let query =
            Query { start_timestamp_ms: self.start_ms, end_timestamp_ms: self.start_ms + HOURS * HOUR_MS, matchers };
        let request = ReadRequest { queries: vec![query], accepted_response_types: vec![0] };
        let body = snappy::body(&request);
        let reply = self.http.post("/api/v1/read", &[("x-scope-orgid", self.tenant)], body).await.success().unwrap();
        let message = snap::raw::Decoder::new().decompress_vec(&reply.body).unwrap();
        assert!(message.len() > 20, "{names} has no samples");
        message
    }

    /// Digests by query, for the data that files keep whole.
    pub(crate) async fn digests(self) -> BTreeMap<String, u128> {
        let mut digests = BTreeMap::from([("stored".to_owned(), xxh3_128(&self.stored("kept_.*").await))]);
        for (path, parameters) in QUERIES {
            digests.insert(
                format!("{path} {parameters:?}"),
                xxh3_128(self.json(path, parameters).await.to_string().as_bytes()),
            );
        }
        for number in 1..=TRACES {
            let path = format!("/api/traces/{}", format!("{number:02x}").repeat(16));
            let headers = [("x-scope-orgid", self.tenant), ("accept", "application/protobuf")];
            digests.insert(
                path.clone(),
                xxh3_128(&self.http.get_with(&path, &[], &headers).await.success().unwrap().body),
            );
        }
        digests
    }
}
