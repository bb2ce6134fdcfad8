//! The objects of kube-prometheus, and kubelets in a cluster without the operator.
use trine_samples::outside;

use super::{Finder, Objects, discovered, job, load, names, relabelled, set_server, targets};

const NODE: &str = "{kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: ip-1}],
                     conditions: [{type: Ready, status: 'True'}]}}";
const PODS: &str = "
{kind: Pod, metadata: {namespace: monitoring, name: exporter}, status: {podIP: ip-1},
 spec: {nodeName: n1, containers: [{name: proxy, ports: [{name: https, containerPort: 9100}]}]}}
---
{kind: EndpointSlice, metadata: {namespace: monitoring, name: a, labels: {kubernetes.io/service-name: node-exporter}},
 ports: [{name: https, port: 9100}],
 endpoints: [{addresses: [ip-1], targetRef: {kind: Pod, namespace: monitoring, name: exporter}}]}
---
{kind: EndpointSlice, metadata: {namespace: monitoring, name: b,
 labels: {kubernetes.io/service-name: alertmanager-main}},
 ports: [{name: web, port: 9093}, {name: reloader-web, port: 8080}],
 endpoints: [{addresses: [am-1]}, {addresses: [am-2]}]}";

#[test]
fn kube_prometheus_gives_its_jobs_rules_and_alertmanagers() {
    let Some(directory) = outside("data/kube-prometheus", "left out") else { return };
    let mut objects = Objects::parse(&format!("{NODE}---{PODS}"));
    for path in std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.extension().is_some_and(|extension| extension == "yaml") {
            objects.put_yaml(&std::fs::read_to_string(path).unwrap());
        }
    }
    let loaded = load(&objects);
    assert_eq!(loaded.unsupported, []);
    let monitors = "alertmanager-main:2 blackbox-exporter:1 coredns:1 grafana:1 kube-apiserver:2 \
                    kube-controller-manager:2 kube-scheduler:2 kube-state-metrics:2 kubelet:4 node-exporter:1 \
                    prometheus-adapter:1 prometheus-k8s:2 prometheus-operator:1";
    let expected = monitors.split(' ').filter_map(|monitor| monitor.split_once(':')).flat_map(|(name, count)| {
        (0..count.parse::<u8>().unwrap()).map(move |index| format!("serviceMonitor/monitoring/{name}/{index}"))
    });
    assert_eq!(
        (names(&loaded).len(), names(&loaded)),
        (22, expected.collect::<Vec<_>>().iter().map(String::as_str).collect())
    );
    let groups = || loaded.rule_files.iter().flat_map(|file| &file.groups);
    assert_eq!((groups().count(), groups().map(|group| group.rules.len()).sum::<usize>()), (38, 234));
    assert_eq!(
        serde_json::json!(loaded.config.global.external_labels),
        serde_json::json!({"prometheus": "monitoring/k8s"})
    );

    let cadvisor = job(&loaded, "serviceMonitor/monitoring/kubelet/1");
    let kubelet = "ip-1:10250 endpoint=https-metrics job=kubelet metrics_path=/metrics/cadvisor namespace=kube-system \
                   node=n1 service=kubelet";
    assert_eq!(targets(&objects, cadvisor), [kubelet]);
    assert_eq!((cadvisor.honor_labels, cadvisor.honor_timestamps, cadvisor.scheme.as_str()), (true, false, "https"));
    assert!(cadvisor.http.authorization.as_ref().unwrap().credentials_file.ends_with("serviceaccount/token"));
    let exporter = "ip-1:9100 container=proxy endpoint=https instance=n1 job=node-exporter namespace=monitoring \
                    pod=exporter service=node-exporter";
    assert_eq!(targets(&objects, job(&loaded, "serviceMonitor/monitoring/node-exporter/0")), [exporter]);
    let [section] = &loaded.config.alerting.alertmanagers[..] else { panic!("one section of Alertmanagers") };
    assert_eq!(
        relabelled(discovered(&objects, &section.discovery), &section.relabel_configs, &[]),
        ["am-1:9093", "am-2:9093"]
    );
}

#[test]
fn nodes_stand_in_for_the_service_of_the_kubelets_while_it_does_not_exist() {
    let mut objects = Objects::parse(NODE);
    set_server(&mut objects, "serviceMonitorSelector: {}");
    objects.put_yaml(
        "{kind: ServiceMonitor, metadata: {namespace: monitoring, name: k}, spec: {namespaceSelector: {any: true},
          selector: {matchLabels: {k8s-app: kubelet}}, endpoints: [{port: https-metrics}]}}",
    );
    let loaded = load(&objects);
    let job = &loaded.config.scrape_configs[0];
    let mut finder = Finder::new(&job.discovery.kubernetes_sd_configs[0]);
    let mut finds = |objects: &Objects, nodes: &[(&str, &str)]| {
        let labels = "endpoint=https-metrics job=kubelet namespace=kube-system";
        let expected: Vec<_> =
            nodes.iter().map(|(ip, name)| format!("{ip}:10250 {labels} node={name} service=kubelet")).collect();
        assert_eq!(relabelled(finder.targets(objects), &job.relabel_configs, &[]), expected);
    };
    finds(&objects, &[("ip-1", "n1")]);
    // A node that is gone has left its address to `n1`.
    objects.put_yaml(&NODE.replace("n1", "gone").replace("True", "Unknown"));
    objects.put_yaml(&NODE.replace("n1", "n2").replace("ip-1", "ip-2"));
    finds(&objects, &[("ip-1", "n1"), ("ip-2", "n2")]);

    let metadata = "metadata: {namespace: kube-system, name: kubelet, labels: {k8s-app: kubelet}}";
    let subset =
        "{ports: [{name: https-metrics, port: 10250}], addresses: [{ip: ip-3, targetRef: {kind: Node, name: n3}}]}";
    objects.put_yaml(&format!("{{kind: Service, {metadata}}}"));
    objects.put_yaml(&format!("{{kind: Endpoints, {metadata}, subsets: [{subset}]}}"));
    finds(&objects, &[("ip-3", "n3")]);
    finds(&Objects::parse(NODE), &[("ip-1", "n1")]);
}
