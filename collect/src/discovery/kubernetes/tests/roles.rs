//! Labels of the targets of each role.
use serde_json::{Value, json};

use super::{Finder, Objects};
use crate::discovery::Labels;

const OBJECTS: &str = "
{kind: Namespace, metadata: {name: shop, labels: {team: red}}}
---
{kind: ReplicaSet, metadata: {name: web-1, namespace: shop,
 ownerReferences: [{kind: Deployment, name: web, controller: true}]}}
---
kind: Node
metadata: {name: n1, annotations: {a.b/c: d}}
spec: {providerID: 'cloud://1'}
status:
  addresses: [{type: Hostname, address: h}, {type: InternalIP, address: '::1'}, {type: InternalIP, address: second}]
  conditions: [{type: DiskPressure, status: 'False'}]
  daemonEndpoints: {kubeletEndpoint: {Port: 10250}}
---
kind: Pod
metadata: {name: p, namespace: shop, uid: u, ownerReferences: [{kind: ReplicaSet, name: web-1, controller: true}]}
spec:
  nodeName: n1
  containers:
  - name: main
    image: i
    ports: [{name: web, containerPort: 80, protocol: TCP}, {name: dns, containerPort: 53, protocol: UDP}]
  initContainers: [{name: setup, image: j}]
status:
  {phase: Running, podIP: ip, hostIP: host, conditions: [{type: Ready, status: 'True'}],
   containerStatuses: [{name: main, containerID: id}]}
---
kind: Service
metadata: {name: s, namespace: shop}
spec:
  {type: LoadBalancer, clusterIP: cluster, ports: [{name: http, port: 8, protocol: TCP}],
   ipFamilyPolicy: PreferDualStack, ipFamilies: [IPv4, IPv6]}
status: {loadBalancer: {ingress: [{ip: one}, {hostname: h}, {ip: two}]}}
---
kind: Endpoints
metadata: {name: s, namespace: shop}
subsets:
- addresses: [{ip: ip, nodeName: n1, hostname: h, targetRef: {kind: Pod, namespace: shop, name: p}}]
  notReadyAddresses: [{ip: bare}]
  ports: [{name: http, port: 80, protocol: TCP}]
---
kind: EndpointSlice
metadata: {name: s-4, namespace: shop, labels: {kubernetes.io/service-name: s}}
addressType: IPv4
ports: [{name: http, port: 80, protocol: TCP, appProtocol: h2c}]
endpoints:
- {addresses: [ip], conditions: {ready: true, serving: true, terminating: false}, hostname: h, nodeName: n1, zone: z,
   deprecatedTopology: {a/b: c}, targetRef: {kind: Pod, namespace: shop, name: p}}
---
{kind: EndpointSlice, metadata: {name: s-6, namespace: shop, labels: {kubernetes.io/service-name: s}},
 addressType: IPv6, ports: [{port: 80}], endpoints: [{addresses: ['::2']}]}
---
{kind: EndpointSlice, metadata: {name: empty, namespace: shop}, addressType: IPv4, ports: null, endpoints: null}
---
kind: Ingress
metadata: {name: i, namespace: shop}
spec:
  ingressClassName: nginx
  tls: [{hosts: ['*.example']}]
  rules: [{host: a.example, http: {paths: [{path: /x}]}}, {host: a.b.example}]
";
const POD: &str = "pod_name=p pod_uid=u pod_ip=ip pod_host_ip=host pod_node_name=n1 pod_phase=Running pod_ready=true \
                   pod_controller_kind=ReplicaSet pod_controller_name=web-1";
const WEB: &str = "__address__=ip:80 pod_container_name=main pod_container_image=i pod_container_init=false \
                   pod_container_port_name=web pod_container_port_number=80 pod_container_port_protocol=TCP";
const DNS: &str = "__address__=ip:53 pod_container_name=main pod_container_image=i pod_container_init=false \
                   pod_container_port_name=dns pod_container_port_number=53 pod_container_port_protocol=UDP";
const NODE: &str = "node_name=n1 node_annotation_a_b_c=d node_annotationpresent_a_b_c=true";

/// Checks all labels of all targets. The names lack `__meta_kubernetes_`.
fn check(source: &Value, common: &[&str], targets: &[&[&str]]) {
    let label = |pair: &str| {
        let (name, value) = pair.split_once('=').unwrap();
        let prefix = if matches!(name, "__address__" | "instance") { "" } else { "__meta_kubernetes_" };
        (format!("{prefix}{name}"), value.to_owned())
    };
    let labels = |own: &&[&str]| common.iter().chain(*own).flat_map(|text| text.split(' ')).map(label).collect();
    let expected: Vec<Labels> = targets.iter().map(labels).collect();
    assert_eq!(Finder::from_json(source).targets(&Objects::parse(OBJECTS)), expected);
}

#[test]
fn pods_have_a_target_for_each_port_and_each_container_without_one() {
    let source = json!({"role": "pod", "attach_metadata": {"node": true, "namespace": true, "deployment": true}});
    let attached = "namespace=shop namespace_label_team=red namespace_labelpresent_team=true pod_deployment_name=web";
    let init = "__address__=ip pod_container_name=setup pod_container_image=j pod_container_init=true";
    let id = "pod_container_id=id";
    check(&source, &[POD, NODE, attached], &[&[WEB, id], &[DNS, id], &[init]]);
}

#[test]
fn pods_name_their_job_and_its_cronjob() {
    let owned = |kind: &str, name: &str, owner_kind: &str, owner: &str| {
        let owners = json!([{"kind": owner_kind, "name": owner, "controller": true}]);
        let metadata = json!({"name": name, "namespace": "n", "ownerReferences": owners});
        json!({"kind": kind, "metadata": metadata, "spec": {"containers": [{}]}, "status": {"podIP": "a"}})
    };
    let mut objects = Objects::default();
    let mut finder = Finder::from_json(&json!({"role": "pod", "attach_metadata": {"job": true, "cronjob": true}}));
    objects.put(owned("Pod", "p", "Job", "backup-1"));
    assert_eq!(finder.targets(&objects)[0]["__meta_kubernetes_pod_job_name"], "backup-1");
    objects.put(owned("Job", "backup-1", "CronJob", "backup"));
    assert_eq!(finder.targets(&objects)[0]["__meta_kubernetes_pod_cronjob_name"], "backup");
}

#[test]
fn nodes_have_the_address_of_their_kubelet() {
    let own = "__address__=[::1]:10250 instance=n1 node_provider_id=cloud://1 node_condition_diskpressure=false \
               node_address_Hostname=h node_address_InternalIP=::1";
    check(&json!({"role": "node"}), &[NODE], &[&[own]]);
}

#[test]
fn services_have_their_dns_name() {
    let own = "__address__=s.shop.svc:8 namespace=shop service_name=s service_type=LoadBalancer \
               service_cluster_ip=cluster service_loadbalancer_ip=one,two service_port_name=http \
               service_port_number=8 service_port_protocol=TCP";
    check(&json!({"role": "service"}), &[], &[&[own]]);
}

#[test]
fn endpoints_have_the_labels_and_the_other_ports_of_their_pods() {
    let port = "endpoint_port_name=http endpoint_port_protocol=TCP";
    let ready = "endpoint_ready=true endpoint_hostname=h endpoint_node_name=n1 endpoint_address_target_kind=Pod \
                 endpoint_address_target_name=p";
    let targets: [&[&str]; 3] =
        [&[port, ready, POD, WEB, NODE], &[port, "__address__=bare:80 endpoint_ready=false"], &[POD, DNS]];
    let source = json!({"role": "endpoints", "attach_metadata": {"node": true}});
    check(&source, &["namespace=shop endpoints_name=s service_name=s"], &targets);
}

#[test]
fn slices_of_the_first_address_family_have_targets() {
    let common = "namespace=shop service_name=s endpointslice_name=s-4 endpointslice_address_type=IPv4 \
                  endpointslice_label_kubernetes_io_service_name=s \
                  endpointslice_labelpresent_kubernetes_io_service_name=true";
    let own = "port=80 port_name=http port_protocol=TCP port_app_protocol=h2c endpoint_conditions_ready=true \
               endpoint_conditions_serving=true endpoint_conditions_terminating=false endpoint_hostname=h \
               endpoint_node_name=n1 endpoint_zone=z endpoint_topology_a_b=c endpoint_topology_present_a_b=true \
               address_target_kind=Pod address_target_name=p";
    let own = format!("endpointslice_{}", own.replace(' ', " endpointslice_"));
    check(&json!({"role": "endpointslice"}), &[common, POD], &[&[&own, WEB], &[DNS]]);
}

#[test]
fn ingresses_have_a_target_for_each_path() {
    let secure = "__address__=a.example ingress_host=a.example ingress_scheme=https ingress_path=/x";
    let plain = "__address__=a.b.example ingress_host=a.b.example ingress_scheme=http ingress_path=/";
    let common = "namespace=shop ingress_name=i ingress_class_name=nginx";
    check(&json!({"role": "ingress"}), &[common], &[&[secure], &[plain]]);
}
