//! The objects of kube-prometheus, and kubelets in a cluster without the operator.
use trine_samples::outside;

use super::{Cluster, Discoverer, Found, discovered, job, loaded, names, relabelled, targets, until};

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

#[tokio::test]
async fn kube_prometheus_gives_its_jobs_rules_and_alertmanagers() {
    let Some(directory) = outside("data/kube-prometheus", "left out") else { return };
    let mut cluster = Cluster::start(&format!("{NODE}---{PODS}")).await;
    cluster.server.apply_directory(&directory);
    let loaded = loaded(&cluster.follow(None), |_| true).await;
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

    let jobs = loaded.config.scrape_configs.iter();
    let running: Vec<_> = jobs.map(|job| Discoverer::start_for(&job.job_name, &job.discovery)).collect();
    for discoverer in &running {
        until(discoverer, Found::is_complete).await;
    }
    // Six kinds of the operator, three kinds in each of three namespaces, and the nodes.
    cluster.server.watches_are(6 + 3 * 3 + 1).await;

    let cadvisor = job(&loaded, "serviceMonitor/monitoring/kubelet/1");
    let kubelet = "ip-1:10250 endpoint=https-metrics job=kubelet metrics_path=/metrics/cadvisor namespace=kube-system \
                   node=n1 service=kubelet";
    assert_eq!(targets(cadvisor).await, [kubelet]);
    assert_eq!((cadvisor.honor_labels, cadvisor.honor_timestamps, cadvisor.scheme.as_str()), (true, false, "https"));
    assert!(cadvisor.http.authorization.as_ref().unwrap().credentials_file.ends_with("serviceaccount/token"));
    let exporter = "ip-1:9100 container=proxy endpoint=https instance=n1 job=node-exporter namespace=monitoring \
                    pod=exporter service=node-exporter";
    assert_eq!(targets(job(&loaded, "serviceMonitor/monitoring/node-exporter/0")).await, [exporter]);
    let [section] = &loaded.config.alerting.alertmanagers[..] else { panic!("one section of Alertmanagers") };
    assert_eq!(
        relabelled(&discovered(&section.discovery).await, &section.relabel_configs, &[]),
        ["am-1:9093", "am-2:9093"]
    );
}

#[tokio::test]
async fn nodes_stand_in_for_the_service_of_the_kubelets_while_it_does_not_exist() {
    let mut cluster = Cluster::start(NODE).await;
    cluster.set_server("serviceMonitorSelector: {}");
    cluster.server.apply_yaml(
        "{kind: ServiceMonitor, metadata: {namespace: monitoring, name: k}, spec: {namespaceSelector: {any: true},
          selector: {matchLabels: {k8s-app: kubelet}}, endpoints: [{port: https-metrics}]}}",
    );
    let loaded = loaded(&cluster.follow(None), |_| true).await;
    let job = &loaded.config.scrape_configs[0];
    let discoverer = Discoverer::start(&job.discovery);
    let finds = async |nodes: &[(&str, &str)]| {
        let labels = "endpoint=https-metrics job=kubelet namespace=kube-system";
        let expected: Vec<_> =
            nodes.iter().map(|(ip, name)| format!("{ip}:10250 {labels} node={name} service=kubelet")).collect();
        until(&discoverer, |found| relabelled(found, &job.relabel_configs, &[]) == expected).await
    };
    finds(&[("ip-1", "n1")]).await;
    // A node that is gone has left its address to `n1`.
    cluster.server.apply_yaml(&NODE.replace("n1", "gone").replace("True", "Unknown"));
    cluster.server.apply_yaml(&NODE.replace("n1", "n2").replace("ip-1", "ip-2"));
    finds(&[("ip-1", "n1"), ("ip-2", "n2")]).await;

    let metadata = "metadata: {namespace: kube-system, name: kubelet, labels: {k8s-app: kubelet}}";
    let subset =
        "{ports: [{name: https-metrics, port: 10250}], addresses: [{ip: ip-3, targetRef: {kind: Node, name: n3}}]}";
    cluster.server.apply_yaml(&format!("{{kind: Service, {metadata}}}"));
    cluster.server.apply_yaml(&format!("{{kind: Endpoints, {metadata}, subsets: [{subset}]}}"));
    finds(&[("ip-3", "n3")]).await;
    cluster.server.delete("Service", "kube-system", "kubelet");
    finds(&[("ip-1", "n1"), ("ip-2", "n2")]).await;
}
