//! Metrics with the ends of certificates and tokens.
use trine_api::metrics::Metric;
use trine_api::metrics::MetricKind::Gauge;

use super::{NodeMetrics, seconds};

pub(super) const METRICS: &[Metric<NodeMetrics>] = &[
    Metric::labelled(
        Gauge,
        "trine_certificate_expiry_time_seconds",
        &[
            (
                "key",
                "tls.certificate_file, tls.client_authority_file, cluster.certificate_file, \
                 cluster.certificate_authority_file",
            ),
            ("subject", ""),
        ],
        "End of each certificate that the node shows or trusts, in seconds of Unix time.",
        |node| {
            let ends = node.certificates.all().into_iter();
            ends.map(|end| (vec![end.key.to_owned(), end.subject], end.unix_s as f64)).collect()
        },
    ),
    Metric::labelled(
        Gauge,
        "trine_token_expiry_time_seconds",
        &[("token", "")],
        "End of each token that expires, in seconds of Unix time.",
        |node| {
            let tokens = node.cluster.credentials().tokens;
            let expiring = tokens.iter().filter(|token| token.ends_ms > 0);
            expiring.map(|token| (vec![token.name.clone()], seconds(token.ends_ms))).collect()
        },
    ),
];
