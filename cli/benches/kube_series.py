"""The series that kube-prometheus' rules read, from a healthy Kubernetes cluster with a few broken pods."""

import time

Labels = dict[str, str]

STATE = {"job": "kube-state-metrics", "instance": "10.1.0.5:8443", "container": "kube-rbac-proxy-main"}
RESOURCES = "pods nodes secrets services endpoints configmaps leases events deployments jobs replicasets daemonsets"
RESOURCES += " namespaces ingresses"
CALLS = [(verb, "resource") for verb in ("GET", "POST", "PUT", "DELETE")] + [("LIST", "namespace"), ("LIST", "cluster")]


class Cluster:
    """A node has 25 pods, and a workload has five."""

    def __init__(self, pods: int) -> None:
        # Labels, first value and increase a second.
        self.series: list[tuple[Labels, float, float]] = []
        # The targets of each node's kubelet and cAdvisor.
        self.kubelets: list[tuple[Labels, Labels]] = []
        self.target(**STATE)
        self.add(STATE, "list_total watch_total", 0, 1, "kube_state_metrics_", result="success", resource="*v1.Pod")
        self.add(STATE, "kube_state_metrics_total_shards")
        self.add(STATE, "kube_state_metrics_shard_ordinal", 0)
        for n in range(max(1, pods // 25)):
            self.node(n)
            if n < 3:
                self.control_plane(n, pods)
        for number in range(pods):
            self.pod(number)

    def add(self, target: Labels, names: str, value: float = 1, rate: float = 0, prefix: str = "", **own: object) -> None:
        """Adds a series for each word of `names`."""
        labels = target | {name: str(text) for name, text in own.items()}
        self.series += [(labels | {"__name__": prefix + name}, value, rate) for name in names.split()]

    def target(self, job: str, instance: str, namespace: str = "monitoring", **own: str) -> Labels:
        labels = dict(own, job=job, instance=instance, namespace=namespace, service=job, endpoint="https")
        self.add(labels, "up")
        self.add(labels, "process_start_time_seconds", 1.7e9)
        return labels

    def histogram(self, target: Labels, name: str, **own: str) -> None:
        for place, le in enumerate("0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 5 30 +Inf".split(), 1):
            self.add(target | own, f"{name}_bucket", 0, min(2, 0.4 * place), le=le)
        self.add(target | own, f"{name}_count", 0, 2)

    def node(self, n: int) -> None:
        node = f"node-{n:03d}"
        kubelet, advisor = (
            self.target("kubelet", f"10.0.0.{n}:10250", "kube-system", node=node, metrics_path=path)
            for path in ("/metrics", "/metrics/cadvisor")
        )
        self.kubelets.append((kubelet, advisor))
        self.add(kubelet, "kubelet_node_name")
        self.add(kubelet, "kubernetes_build_info", git_version="v1.33.1")
        self.add(kubelet, "kubelet_running_pods", 25)
        self.add(kubelet, "client_ttl_seconds server_ttl_seconds", 2e7, -1, "kubelet_certificate_manager_")
        self.add(kubelet, "kubelet_certificate_manager_client_expiration_renew_errors kubelet_server_expiration_renew_errors", 0)
        self.histogram(kubelet, "kubelet_pleg_relist_duration_seconds")
        self.histogram(kubelet, "kubelet_pod_worker_duration_seconds", operation_type="sync")
        self.add(STATE, "kube_node_info", node=node)
        self.add(STATE, "kube_node_role", node=node, role="control-plane" if n < 3 else "worker")
        self.add(STATE, "kube_node_spec_unschedulable", 0, node=node)
        for resource, value in (("cpu", 8), ("memory", 32e9), ("pods", 110)):
            self.add(STATE, "allocatable capacity", value, 0, "kube_node_status_", node=node, resource=resource)
        for condition in ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure"):
            for status in ("true", "false", "unknown"):
                value = status == ("true" if condition == "Ready" else "false")
                self.add(STATE, "kube_node_status_condition", value, node=node, condition=condition, status=status)
        self.node_exporter(n, node)

    def node_exporter(self, n: int, node: str) -> None:
        host = self.target("node-exporter", node, pod=f"node-exporter-{n:05x}", container="kube-rbac-proxy")
        self.add(STATE, "kube_pod_info", namespace="monitoring", pod=host["pod"], node=node)
        for cpu in range(8):
            for mode in "idle user system iowait steal irq softirq nice".split():
                self.add(host, "node_cpu_seconds_total", 1e5, 0.72 if mode == "idle" else 0.04, cpu=cpu, mode=mode)
        for i, mount in enumerate(("/", "/var/lib")):
            fs = dict(host, device=f"/dev/nvme{i}n1", fstype="ext4", mountpoint=mount)
            for names, value, rate in (("size_bytes files", 1e11, 0), ("avail_bytes files_free", 7e10, -40), ("readonly", 0, 0)):
                self.add(fs, names, value, rate, "node_filesystem_")
            self.add(host, "seconds_total weighted_seconds_total", 9, 0.1, "node_disk_io_time_", device=f"nvme{i}n1")
        for device in ("eth0", "lo", "veth12ab"):
            self.add(host, "node_network_up", device=device)
            for way in ("receive", "transmit"):
                self.add(host, "bytes_total packets_total", 1e9, 9e4, f"node_network_{way}_", device=device)
                self.add(host, "drop_total errs_total", 0, 0, f"node_network_{way}_", device=device)
        self.add(host, "Buffers_bytes Cached_bytes MemAvailable_bytes MemFree_bytes Slab_bytes", 7e9, 4096, "node_memory_")
        self.add(host, "memory_MemTotal_bytes filefd_maximum nf_conntrack_entries_limit", 32e9, 0, "node_")
        self.add(host, "filefd_allocated nf_conntrack_entries vmstat_pgmajfault", 900, 1, "node_")
        self.add(host, "load1 timex_sync_status", 1, 0, "node_")
        self.add(host, "textfile_scrape_error timex_maxerror_seconds timex_offset_seconds", 0, 0, "node_")

    def pod(self, number: int) -> None:
        group = number // 5
        slot, n = divmod(number, len(self.kubelets))
        kubelet, advisor = self.kubelets[n]
        app, ns, node = f"app-{group:03d}", f"team-{group % 20:02d}", f"node-{n:03d}"
        kind = {7: "StatefulSet", 8: "DaemonSet", 9: "Job"}.get(group % 15, "ReplicaSet")
        owner = f"{app}-{group * 2654435761 % 2**32:08x}" if kind == "ReplicaSet" else app
        pod, uid = f"{owner}-{number:05x}", "%032x" % ((number + 1) * 0x9E3779B97F4A7C15F39CC0605CEDC835 % 2**128)
        state = {**STATE, "namespace": ns, "pod": pod, "uid": uid}
        addresses = {"host_ip": f"10.0.0.{n}", "pod_ip": f"10.2.{n}.{slot}"}
        self.add(state | addresses, "kube_pod_info", node=node, created_by_kind=kind, created_by_name=owner)
        self.add(state, "kube_pod_owner", owner_kind=kind, owner_name=owner, owner_is_controller="true")
        for phase in "Running Pending Failed Succeeded Unknown".split():
            self.add(state, "kube_pod_status_phase", phase == "Running", phase=phase)
        for condition in ("true", "false", "unknown"):
            self.add(state, "kube_pod_status_ready", condition == "true", condition=condition)
        if number % 200 == 3:
            self.add(state, "kube_pod_container_status_waiting_reason", container="main", reason="CrashLoopBackOff")
        for container in ("main", "proxy")[: 1 + (group % 4 == 0)]:
            for resource, unit, value in (("cpu", "core", 0.1), ("memory", "byte", 2**28)):
                own = dict(state, container=container, node=node, resource=resource, unit=unit)
                self.add(own, "requests limits", value, 0, "kube_pod_container_resource_")
            cgroup = dict(advisor, namespace=ns, pod=pod, container=container, image=f"registry.example/{app}:1.2")
            cgroup.update(name=uid[::-1] + container, id=f"/kubepods/burstable/pod{uid}/{container}")
            for name, rate in (("usage_seconds", 0.03), ("cfs_periods", 10), ("cfs_throttled_periods", 0.2)):
                self.add(cgroup, f"container_cpu_{name}_total", number, rate)
            self.add(cgroup, "cache rss swap working_set_bytes", 1e8 + number * 4096, 4096, "container_memory_")
        if kind == "StatefulSet":
            volume = dict(kubelet, namespace=ns, persistentvolumeclaim=f"data-{pod}")
            self.add(volume, "capacity_bytes inodes", 1e10, 0, "kubelet_volume_stats_")
            self.add(volume, "available_bytes inodes_free inodes_used used_bytes", 5e9, 1, "kubelet_volume_stats_")
        if number % 5 == 0:
            self.workload(STATE | {"namespace": ns}, kind, app, owner)

    def workload(self, state: Labels, kind: str, app: str, owner: str) -> None:
        if kind == "ReplicaSet":
            self.add(state, "kube_replicaset_owner", replicaset=owner, owner_kind="Deployment", owner_name=app)
            names = (
                "metadata_generation spec_replicas status_observed_generation status_replicas_available status_replicas_updated"
            )
            self.add(state, names, 5, 0, "kube_deployment_", deployment=app)
            self.add(state, "kube_deployment_status_condition", 0, deployment=app, condition="Progressing", status="false")
        elif kind == "StatefulSet":
            names = "metadata_generation replicas status_observed_generation status_replicas_ready status_replicas_updated"
            self.add(state, names, 5, 0, "kube_statefulset_", statefulset=app)
            self.add(state, "status_current_revision status_update_revision", 5, 0, "kube_statefulset_", statefulset=app)
        elif kind == "DaemonSet":
            names = "current_number_scheduled desired_number_scheduled number_available updated_number_scheduled"
            self.add(state, names, 5, 0, "kube_daemonset_status_", daemonset=app)
            self.add(state, "kube_daemonset_status_number_misscheduled", 0, daemonset=app)
        else:
            self.add(state, "kube_job_owner", job_name=app, owner_kind="CronJob", owner_name=app)
            self.add(state, "kube_job_status_active", job_name=app)
            self.add(state, "kube_job_status_start_time", time.time() // 1 - 900, job_name=app)

    def control_plane(self, n: int, pods: int) -> None:
        api = self.target("apiserver", f"10.0.0.{n}:6443", "default")
        for resource in RESOURCES.split()[: max(1, pods // 70)]:
            for verb, scope in CALLS:
                own = dict(api, resource=resource, verb=verb, scope=scope, version="v1", component="apiserver")
                self.histogram(own, "apiserver_request_sli_duration_seconds")
                for code, rate in ((200, 1.8), (404, 0.2), (500, 0)):
                    self.add(own, "apiserver_request_total", 0, rate, code=code)
        self.add(api, "rest_client_requests_total", 0, 1, code=200)
        scheduler = self.target("kube-scheduler", f"10.0.0.{n}:10259", "kube-system")
        for name in ("pod_scheduling_sli", "scheduling_algorithm", "scheduling_attempt"):
            self.histogram(scheduler, f"scheduler_{name}_duration_seconds")
        self.target("kube-controller-manager", f"10.0.0.{n}:10257", "kube-system")
        am = self.target("alertmanager-main", f"10.1.1.{n}:9093", container="alertmanager", pod=f"alertmanager-main-{n}")
        self.add(am, "cluster_members config_hash config_last_reload_successful", 3, 0, "alertmanager_")
        self.add(am, "notifications_total notifications_failed_total", 0, 0, "alertmanager_", integration="slack")
        prom = self.target("prometheus-k8s", f"10.1.2.{n}:9090", pod=f"prometheus-k8s-{n}")
        self.add(prom, "config_last_reload_successful notifications_alertmanagers_discovered", 20, 0, "prometheus_")
        self.add(prom, "notifications_queue_capacity engine_queries_concurrent_max", 20, 0, "prometheus_")
        self.add(prom, "engine_queries notifications_queue_length notifications_errors_total", 0, 0, "prometheus_")
        names = "rule_evaluation_failures_total tsdb_compactions_failed_total tsdb_reloads_failures_total"
        self.add(prom, names, 0, 0, "prometheus_")
        self.add(prom, "tsdb_head_samples_appended_total notifications_sent_total", 0, 9, "prometheus_")
