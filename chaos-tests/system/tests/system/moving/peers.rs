//! The long form: a real Loki and a real Tempo receive an export, if `TRINE_LOKI` and `TRINE_TEMPO` name their programs.
use std::collections::BTreeMap;
use std::path::Path;

use opentelemetry_proto::tonic::trace::v1::{Span, TracesData};
use prost::Message;
use trine_test_kit::until;

use super::answers::Asked;
use super::data::{self, TRACES};
use super::{run, trine};
use crate::differential_logs::peer as loki;
use crate::differential_traces::tempo::Tempo;
use crate::harness::optional_program;

pub(crate) async fn receive(dir: &Path, url: &str, source: Asked<'_>) {
    let export = |signal: &str, to: &str| {
        trine(dir, &format!("export --signal {signal} --tenant {} --start -1d --url {url} --to {to}", source.tenant))
    };
    if let Some(program) = optional_program(loki::PROGRAM, "the export to a real Loki") {
        let (http, _loki) = loki::start(&program, dir).await;
        run(export("logs", http.base()), 0).await;
        // Loki's queries ask its ingesters only for the last three hours.
        http.post("/flush", &[], Vec::new()).await.success().unwrap();
        let query = [("query", "{pod=\"1\"}"), ("limit", "5000")];
        // The order of the streams means nothing.
        let streams = async |asked: Asked<'_>| {
            let mut found = asked.json("/loki/api/v1/query_range", &query).await;
            found.as_array_mut().unwrap().sort_by_key(|stream| stream["stream"]["user"].to_string());
            found
        };
        assert_eq!(streams(Asked { http: &http, ..source }).await, streams(source).await);
    }
    if let Some(program) = optional_program("TRINE_TEMPO", "the export to a real Tempo") {
        let tempo = Tempo::start(&program, dir);
        until("Tempo", loki::PATIENCE, || async { tempo.http.try_get("/ready", &[]).await?.success().map(drop) }).await;
        run(export("traces", tempo.otlp.base()), 0).await;
        for number in 1..=TRACES {
            let path = format!("/api/traces/{}", format!("{number:02x}").repeat(16));
            let expected = spans(data::trace(number, source.start_ms));
            until("a trace in Tempo", loki::PATIENCE, || async {
                let reply = tempo.http.get_with(&path, &[], &[("accept", "application/protobuf")]).await.success()?;
                if spans(TracesData::decode(&*reply.body).unwrap()) == expected {
                    Ok(())
                } else {
                    Err(format!("{path} differs"))
                }
            })
            .await;
        }
    }
}

/// Spans by id. Tempo cuts long attributes, so those of the spans are left out.
fn spans(trace: TracesData) -> BTreeMap<Vec<u8>, Span> {
    let spans = trace.resource_spans.into_iter().flat_map(|group| group.scope_spans).flat_map(|scope| scope.spans);
    spans.map(|span| (span.span_id.clone(), Span { attributes: Vec::new(), status: None, ..span })).collect()
}
