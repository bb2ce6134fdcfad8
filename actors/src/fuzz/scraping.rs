//! Good pages of targets and good answers of discovery, for the fuzzer to start from.
use trine_store::codec::{put_bytes, put_uvarint};

const TEXT: &str = r#"# HELP a_total A help with \\ and \n.
# TYPE a_total counter
a_total{b="c\"d",e="é"} 1.5e3 1700000000000
# TYPE h histogram
h_bucket{le="0.5"} 1
h_bucket{le="+Inf"} 2
h_sum 3
h_count 2
# TYPE s summary
s{quantile="0.9"} NaN
{"utf8.name","a.b"="c"} -Inf
"#;

const OPEN_METRICS: &str = r#"# TYPE a_seconds counter
# UNIT a_seconds seconds
# HELP a_seconds A help.
a_seconds_total{b="c"} 1 1700000000.5 # {trace_id="1"} 0.5 1700000000
a_seconds_created{b="c"} 1600000000
# TYPE h histogram
h_bucket{le="1"} 1 # {id="x"} 0.5
h_bucket{le="+Inf"} 2
h_sum 3
h_count 2
h_created 5
# TYPE i info
i_info{version="1"} 1
# EOF
"#;

const CONTENT_TYPE: &str =
    "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

/// Pages in each format, and a content type.
pub(super) fn pages() -> Vec<Vec<u8>> {
    let exemplar = |number| message(number, &[label(), double(2, 0.5), message(3, &[int(1, 7)])]);
    let bucket = message(3, &[int(1, 1), double(2, 1.0), exemplar(3)]);
    // Schemas, offsets and deltas are in zigzag form.
    let span = |number| message(number, &[int(1, 2), int(2, 2)]);
    let integers = [int(1, 3), double(2, 4.0), bucket, int(5, 2), span(12), bytes(13, &[2, 2]), exemplar(16)];
    let floats = [double(4, 2.5), span(9), double(11, 1.0), double(11, 1.5)];
    let summary = [int(1, 2), double(2, 3.0), message(3, &[double(1, 0.9), double(2, 1.0)])];
    let families = [
        family("c", 0, message(3, &[double(1, 1.0), exemplar(2), message(3, &[int(1, 2)])])),
        family("g", 1, message(2, &[double(1, 2.0)])),
        family("s", 2, message(4, &summary)),
        family("h", 4, message(7, &integers)),
        family("f", 5, message(7, &floats)),
    ];
    let texts = [TEXT, OPEN_METRICS, CONTENT_TYPE].map(|text| text.as_bytes().to_vec());
    [families.concat()].into_iter().chain(families).chain(texts).collect()
}

/// A delimited `MetricFamily` with one metric.
fn family(name: &str, metric_type: u64, value: Vec<u8>) -> Vec<u8> {
    let fields = [bytes(1, name.as_bytes()), bytes(2, b"help"), int(3, metric_type), message(4, &[label(), value])];
    let mut out = Vec::new();
    put_bytes(&mut out, &fields.concat());
    out
}

fn label() -> Vec<u8> {
    message(1, &[bytes(1, b"a"), bytes(2, b"b")])
}

fn int(number: u64, value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    put_uvarint(&mut out, number << 3);
    put_uvarint(&mut out, value);
    out
}

fn double(number: u8, value: f64) -> Vec<u8> {
    [&[(number << 3) | 1][..], &value.to_le_bytes()].concat()
}

fn bytes(number: u64, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_uvarint(&mut out, (number << 3) | 2);
    put_bytes(&mut out, content);
    out
}

fn message(number: u64, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes(number, &fields.concat())
}

const HTTP_LIST: &str = r#"[{"targets":["a:1","[::1]:2"],"labels":{"__scheme__":"https","b":"c"}},{"targets":null}]"#;
const BOOKMARK: &str = r#"{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"9"}}}"#;
const EXPIRED: &str = r#"{"type":"ERROR","object":{"kind":"Status","code":410,"message":"too old"}}"#;

const METADATA: &str = r#""metadata":{"name":"a","namespace":"n","uid":"1","resourceVersion":"7",
"labels":{"kubernetes.io/service-name":"a"},"annotations":{"prometheus.io/port":"80"},
"ownerReferences":[{"kind":"ReplicaSet","name":"a","controller":true}]}"#;

/// The other fields of a pod, a service, endpoints, an endpoint slice, a node and an ingress.
const BODIES: [&str; 6] = [
    r#""spec":{"nodeName":"a","containers":[{"name":"c","image":"i","ports":[{"name":"p","containerPort":80}]}],
"initContainers":[{"name":"d"}]},"status":{"phase":"Running","podIP":"192.0.2.1","hostIP":"192.0.2.2",
"conditions":[{"type":"Ready","status":"True"}],"containerStatuses":[{"name":"c","containerID":"x://1"}]}"#,
    r#""spec":{"type":"LoadBalancer","clusterIP":"192.0.2.3","ports":[{"name":"p","port":80,"protocol":"TCP"}]},
"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.4"}]}}"#,
    r#""subsets":[{"addresses":[{"ip":"192.0.2.1","nodeName":"a","targetRef":{"kind":"Pod","namespace":"n","name":"a"}}],
"notReadyAddresses":[{"ip":"2001:db8::1"}],"ports":[{"name":"p","port":80}]}]"#,
    r#""addressType":"IPv4","ports":[{"port":80,"appProtocol":"http"}],"endpoints":[{"addresses":["192.0.2.1"],
"conditions":{"ready":true},"zone":"z","targetRef":{"kind":"Pod","namespace":"n","name":"a"}}]"#,
    r#""spec":{"providerID":"x://1"},"status":{"addresses":[{"type":"InternalIP","address":"192.0.2.2"}],
"conditions":[{"type":"Ready","status":"True"}],"daemonEndpoints":{"kubeletEndpoint":{"Port":10250}}}"#,
    r#""spec":{"ingressClassName":"c","tls":[{"hosts":["*.example.org"]}],
"rules":[{"host":"a.example.org","http":{"paths":[{"path":"/p"}]}}]}"#,
];

const CONTAINERS: &str = r#"[{"Id":"a","Names":["/a"],"Labels":{"b.c":"d"},"HostConfig":{"NetworkMode":"container:b"},
"Ports":[{"IP":"::","PrivatePort":80,"PublicPort":81,"Type":"tcp"}]},
{"Id":"b","Name":"n","NetworkSettings":{"Networks":{"n":{"NetworkID":"b","IPAddress":"192.0.2.1"},"m":null}}}]"#;
const INSTANCES: &str = r#"[{"Node":{"Node":"a","Address":"192.0.2.1","Meta":{"b":"c"},"TaggedAddresses":null},
"Service":{"ID":"d","Port":80,"Tags":["e"]},"Checks":[{"CheckID":"serfHealth","Status":"warning"}]}]"#;

/// Lists of HTTP discovery, Docker and Consul, and a page and an event for each role of Kubernetes discovery.
pub(super) fn answers() -> Vec<Vec<u8>> {
    let objects = BODIES.iter().map(|body| format!("{{{METADATA},{body}}}"));
    let page = |object: &str| format!(r#"{{"metadata":{{"resourceVersion":"8","continue":"c"}},"items":[{object}]}}"#);
    let answers = objects.flat_map(|object| [page(&object), format!(r#"{{"type":"MODIFIED","object":{object}}}"#)]);
    answers
        .chain([HTTP_LIST, CONTAINERS, INSTANCES, BOOKMARK, EXPIRED].map(str::to_owned))
        .map(String::into_bytes)
        .collect()
}

const EVENT: &str = r#"{"metadata":{"resourceVersion":"7","creationTimestamp":"2027-01-03T10:00:00Z",
"managedFields":[{"time":"2027-01-03T10:00:09Z"}]},"involvedObject":{"kind":"Pod","namespace":"n","name":"a b"},
"reason":"BackOff","type":"Warning","count":2,"message":"a \"b\"\n","source":{"component":"kubelet"},"eventTime":null,
"lastTimestamp":"2027-01-03T10:00:08Z","series":{"lastObservedTime":"2027-01-03T10:00:08.000001Z"}}"#;

/// A page and a line of a watch with a Kubernetes event, and a position of their job.
pub(super) fn events() -> Vec<Vec<u8>> {
    let page = format!(r#"{{"metadata":{{"resourceVersion":"8"}},"items":[{EVENT}]}}"#);
    vec![page.into_bytes(), format!(r#"{{"type":"ADDED","object":{EVENT}}}"#).into_bytes(), vec![1; 17]]
}
