//! Each kind of monitor, its Secrets, and its errors.
use super::{Objects, apply, job, load, names, set_secret, set_server, targets};

const ALL: &str = "serviceMonitorSelector: {}, podMonitorSelector: {}, probeSelector: {}, scrapeConfigSelector: {}, \
                   ruleSelector: {}";

#[test]
fn targets_have_the_labels_that_the_operator_gives_them() {
    let mut objects = Objects::parse(
        "{kind: Pod, metadata: {namespace: monitoring, name: p, labels: {app: web, a.b/tier: gold}},
          spec: {containers: [{name: c, ports: [{name: m, containerPort: 1}, {containerPort: 2}]}]},
          status: {podIP: ip}}
         ---{kind: Pod, metadata: {namespace: monitoring, name: ended, labels: {app: web}},
          spec: {containers: [{ports: [{name: m, containerPort: 1}]}]}, status: {podIP: x, phase: Failed}}
         ---{kind: Service, metadata: {namespace: monitoring, name: s, labels: {team: red}}}
         ---{kind: Endpoints, metadata: {namespace: monitoring, name: s}, subsets: [{ports: [{name: http, port: 2}],
          addresses: [{ip: ip, targetRef: {kind: Pod, namespace: monitoring, name: p}}]}]}
         ---{kind: Ingress, metadata: {namespace: shop, name: i}, spec: {rules: [{host: h}]}}",
    );
    set_server(&mut objects, ALL);
    let exists = "selector: {matchExpressions: [{key: team, operator: Exists}]}";
    apply(
        &mut objects,
        "ServiceMonitor",
        "a",
        &format!("{{{exists}, targetLabels: [team], endpoints: [{{targetPort: 2}}]}}"),
    );
    let pods = "{selector: {matchLabels: {app: web}}, podTargetLabels: [a.b/tier], podMetricsEndpoints: [{port: m}]}";
    apply(&mut objects, "PodMonitor", "b", pods);
    apply(
        &mut objects,
        "Probe",
        "c",
        "{prober: {url: 'bb:1'}, module: m, targets: {staticConfig: {static: ['http://a/']}}}",
    );
    apply(
        &mut objects,
        "Probe",
        "d",
        "{prober: {url: bb}, jobName: j, targets: {ingress: {namespaceSelector: {any: true}}}}",
    );
    let own = "{jobName: j, scheme: HTTPS, nativeHistogramMinBucketFactor: 1100m, staticConfigs: [{targets: ['t:1']}], \
               relabelings: [{action: Replace, targetLabel: a, replacement: \"b\\u0085c\"}]}";
    apply(&mut objects, "ScrapeConfig", "e", own);
    let source = "{role: Ingress, namespaces: {names: [shop]}, selectors: [{role: Ingress, label: x}]}";
    apply(&mut objects, "ScrapeConfig", "f", &format!("{{kubernetesSDConfigs: [{source}]}}"));
    let loaded = load(&objects);
    for (name, expected) in [
        (
            "serviceMonitor/monitoring/a/0",
            "ip:2 container=c endpoint=2 job=s namespace=monitoring pod=p service=s team=red",
        ),
        (
            "podMonitor/monitoring/b/0",
            "ip:1 a_b_tier=gold container=c endpoint=m job=monitoring/b namespace=monitoring pod=p",
        ),
        (
            "probe/monitoring/c",
            "bb:1 __param_target=http://a/ instance=http://a/ job=probe/monitoring/c namespace=monitoring",
        ),
        ("probe/monitoring/d", "bb __param_target=http://h/ ingress=i instance=http://h/ job=j namespace=shop"),
        ("scrapeConfig/monitoring/e", "t:1 a=b\u{85}c job=j"),
    ] {
        assert_eq!(targets(&objects, job(&loaded, name)), [expected]);
    }
    let probe = job(&loaded, "probe/monitoring/c");
    assert_eq!((probe.metrics_path.as_str(), probe.params["module"].concat().as_str()), ("/probe", "m"));
    let own = job(&loaded, "scrapeConfig/monitoring/e");
    assert_eq!((own.scheme.as_str(), own.native_histogram_min_bucket_factor), ("https", 1.1));
    let source = &job(&loaded, "scrapeConfig/monitoring/f").discovery.kubernetes_sd_configs[0];
    assert_eq!((source.selectors[0].role, source.selectors[0].label.as_str()), (source.role, "x"));
}

#[test]
fn a_bad_object_is_named_with_its_reason_and_the_others_run() {
    let mut objects = Objects::default();
    set_server(&mut objects, ALL);
    set_secret(&mut objects, "monitoring", "known", "text");
    set_secret(&mut objects, "shop", "absent", "belongs to another namespace");
    let upwards = "{tlsConfig: {caFile: /var/run/secrets/kubernetes.io/serviceaccount/../x}}";
    let endpoints = [
        ("{bearerTokenSecret: {name: absent, key: k}}", "the Secret monitoring/absent does not exist"),
        ("{basicAuth: {password: {name: known, key: other}}}", "the Secret monitoring/known has no key \"other\""),
        ("{bearerTokenSecret: {name: ../x, key: k}}", "is not the name of a Secret"),
        ("{metricRelabelings: [{regex: '(', action: drop}]}", "error parsing regexp"),
        ("{relabelings: [{action: hashmod, targetLabel: a}]}", "modulus"),
        ("{bearerTokenFile: /etc/trine-key/key}", "the file /etc/trine-key/key is outside"),
        (upwards, "is outside"),
        ("{interval: 1s, scrapeTimeout: 2s}", "scrape timeout greater than scrape interval"),
    ];
    let mut expected = Vec::new();
    for (number, (endpoint, reason)) in endpoints.into_iter().enumerate() {
        apply(&mut objects, "ServiceMonitor", &format!("m{number}"), &format!("{{endpoints: [{{}}, {endpoint}]}}"));
        expected.push((format!("serviceMonitor/monitoring/m{number}"), reason));
    }
    apply(&mut objects, "ServiceMonitor", "good", "{endpoints: [{bearerTokenSecret: {name: '', key: ''}}]}");
    apply(&mut objects, "ScrapeConfig", "a", "{ec2SDConfigs: [{region: x}]}");
    apply(&mut objects, "ScrapeConfig", "b", "{fileSDConfigs: [{files: [/etc/a.json]}]}");
    apply(&mut objects, "PrometheusRule", "bad", "{groups: [{name: g, rules: [{record: a, expr: 'up +'}]}]}");
    let good = "{groups: [{name: g, partial_response_strategy: warn, rules: [{record: a, expr: 1}]}]}";
    apply(&mut objects, "PrometheusRule", "good", good);
    expected.push(("scrapeConfig/monitoring/a".to_owned(), "kind ec2 is not supported"));
    expected.push(("scrapeConfig/monitoring/b".to_owned(), "is outside"));
    expected.push(("prometheusRule/monitoring/bad".to_owned(), "parse"));

    let loaded = load(&objects);
    assert_eq!(names(&loaded), ["serviceMonitor/monitoring/good/0"]);
    assert_eq!(loaded.rule_files[0].path.to_str(), Some("prometheusRule/monitoring/good"));
    assert_eq!(loaded.unsupported.len(), expected.len(), "{:#?}", loaded.unsupported);
    for ((name, reason), (expected_name, part)) in loaded.unsupported.iter().zip(expected) {
        assert!(*name == expected_name && reason.contains(part), "{name}: {reason}");
    }
}

#[test]
fn the_prometheus_object_sets_limits_classes_and_additional_parts() {
    let mut objects = Objects::default();
    set_server(
        &mut objects,
        &format!(
            "{ALL}, scrapeInterval: 20s, sampleLimit: 50, enforcedSampleLimit: 100, enforcedBodySizeLimit: 1MB, \
         overrideHonorLabels: true, enforcedNamespaceLabel: owner, remoteWrite: [{{url: x}}], \
         scrapeClasses: [{{name: c, default: true, tlsConfig: {{caFile: /etc/mesh/ca, insecureSkipVerify: true}}, \
           relabelings: [{{targetLabel: class, replacement: c}}]}}], \
         additionalScrapeConfigs: {{name: jobs, key: k}}, additionalAlertRelabelConfigs: {{name: rules, key: k}}, \
         additionalAlertManagerConfigs: {{name: absent, key: k, optional: true}}"
        ),
    );
    set_secret(&mut objects, "monitoring", "jobs", "- job_name: more\n- {job_name: other, ec2_sd_configs: [{}]}");
    set_secret(&mut objects, "monitoring", "rules", "- {action: labeldrop, regex: a}");
    let spec = "{sampleLimit: 500, honorLabels: true, staticConfigs: [{targets: [t]}], tlsConfig: {serverName: t}, \
                relabelings: [{targetLabel: owner, replacement: other}]}";
    apply(&mut objects, "ScrapeConfig", "a", spec);
    apply(&mut objects, "PrometheusRule", "r", "{}");
    let loaded = load(&objects);
    let (own, more) = (job(&loaded, "scrapeConfig/monitoring/a"), job(&loaded, "more"));
    assert_eq!((own.sample_limit, own.body_size_limit.0, own.honor_labels), (100, 1 << 20, false));
    assert_eq!((more.sample_limit, more.scrape_interval.0), (50, 20_000));
    let tls = own.http.tls_config.as_ref().unwrap();
    assert_eq!((tls.ca_file.as_str(), tls.insecure_skip_verify), ("/etc/mesh/ca", false));
    assert_eq!(targets(&objects, own), ["t class=c job=scrapeConfig/monitoring/a owner=monitoring"]);
    let refused: Vec<_> = loaded.unsupported.iter().map(|(name, _)| name).collect();
    assert_eq!(refused, ["prometheusRule/monitoring/r", "other of prometheus/monitoring/k8s"]);
    assert_eq!((loaded.config.alerting.alert_relabel_configs.len(), loaded.notices.len()), (1, 1));
}

#[test]
fn a_scrape_config_asks_consul_and_docker_but_no_socket_of_the_node() {
    let mut objects = Objects::default();
    set_server(&mut objects, ALL);
    set_secret(&mut objects, "monitoring", "consul", "word");
    let spec = "{consulSDConfigs: [{server: 'c:1', scheme: HTTPS, tokenRef: {name: consul, key: k}, allowStale: false, \
                nodeMeta: {a: b}}], dockerSDConfigs: [{host: 'tcp://d:1', filters: [{name: label, values: [a]}]}]}";
    apply(&mut objects, "ScrapeConfig", "a", spec);
    apply(&mut objects, "ScrapeConfig", "b", "{dockerSDConfigs: [{host: 'unix:///none/docker.sock'}]}");
    let loaded = load(&objects);
    let sources = &job(&loaded, "scrapeConfig/monitoring/a").discovery;
    let consul = &sources.consul_sd_configs[0];
    assert_eq!(consul.address().unwrap().to_string(), "https://c:1");
    assert_eq!((consul.token.expose(), consul.allow_stale, consul.node_meta.len()), ("word", false, 1));
    assert_eq!(sources.docker_sd_configs[0].filters[0].values, ["a"]);
    assert!(matches!(&loaded.unsupported[..], [(_, why)] if why.contains("docker.sock is outside")));
}
