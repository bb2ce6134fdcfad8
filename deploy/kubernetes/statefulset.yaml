apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: trine
  labels:
    app.kubernetes.io/name: trine
spec:
  replicas: 3
  serviceName: trine-headless
  # All pods start together: a new cluster needs three nodes, and after a power cut any of them may be the first to return.
  # Kubernetes before 1.35 then also updates the next pod while another one is down, so each node waits for its turn to stop.
  podManagementPolicy: Parallel
  # Volumes stay after scaling in. Pods that return find them.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  # An update replaces one pod at a time and waits until it is ready.
  updateStrategy:
    type: RollingUpdate
  # A pod counts as updated only if it stays ready for this long.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: trine
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trine
    spec:
      serviceAccountName: trine
      # Otherwise, Kubernetes would set variables such as TRINE_PORT for the Service `trine`.
      enableServiceLinks: false
      # In this time, a node waits for its turn or drains itself, and stops. TRINE__NODE__STOP_GRACE_S below must be the same.
      terminationGracePeriodSeconds: 600
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          # Never two nodes on one machine, because both replicas of a shard would be lost with it.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: trine
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: trine
      containers:
        - name: trine
          image: trine
          args:
            - node
            - --config=/etc/trine/trine.toml
            - --node-name=$(POD_NAME)
            # The full name is in the pod's own /etc/hosts, so it resolves before DNS knows the pod.
            # If your cluster's DNS domain is not cluster.local, change it here.
            - --advertise=$(POD_NAME).trine-headless.$(POD_NAMESPACE).svc.cluster.local
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # `trine admin may-stop` reads the name here.
            - name: TRINE__NODE__NAME
              value: $(POD_NAME)
            # Kubernetes 1.35 and later gives pods the zone of their machine. Before, it stays empty, and the pod asks for it.
            - name: TRINE__NODE__ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: TRINE__CLUSTER__KEY
              valueFrom:
                secretKeyRef:
                  name: trine-cluster-key
                  key: key
            # With the key, commands in the pod are also answered once requests need tokens.
            - name: TRINE_CLUSTER_KEY_FILE
              value: /etc/trine-key/key
            # Commands in the pod, such as an import, can write only to the volume.
            - name: TMPDIR
              value: /var/lib/trine
            # A node that is told to stop reads this StatefulSet, and drains itself if it is scaled away.
            # With this variable, the listeners on 0.0.0.0 also accept IPv6.
            - name: TRINE__CLUSTER__STATEFUL_SET
              value: trine
            - name: TRINE__NODE__STOP_GRACE_S
              value: "600"
          ports:
            - name: http
              containerPort: 9090
            - name: loki
              containerPort: 3100
            - name: tempo
              containerPort: 3200
            - name: mimir
              containerPort: 8080
            - name: otlp-grpc
              containerPort: 4317
            - name: otlp-http
              containerPort: 4318
            - name: jaeger-grpc
              containerPort: 14250
            - name: jaeger-http
              containerPort: 14268
            - name: jaeger-compact
              containerPort: 6831
              protocol: UDP
            - name: jaeger-binary
              containerPort: 6832
              protocol: UDP
            - name: zipkin
              containerPort: 9411
            - name: syslog-tcp
              containerPort: 1514
            - name: syslog-udp
              containerPort: 1515
              protocol: UDP
            - name: rpc
              containerPort: 7070
            - name: gossip
              containerPort: 7071
              protocol: UDP
          # A node may take up to ten minutes to answer its first request. This does not wait until it is ready.
          startupProbe:
            httpGet:
              path: /-/healthy
              port: http
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          # This checks only that the process answers, because a node that waits for its peers must not be killed.
          livenessProbe:
            httpGet:
              path: /-/healthy
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Trine uses half of the memory limit as its budget, unless node.memory_bytes is set.
          resources:
            requests:
              cpu: "1"
              memory: 4Gi
            limits:
              memory: 4Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/trine
            - name: config
              mountPath: /etc/trine
              readOnly: true
            - name: cluster-key
              mountPath: /etc/trine-key
              readOnly: true
      volumes:
        - name: cluster-key
          secret:
            secretName: trine-cluster-key
            defaultMode: 0440
        - name: config
          configMap:
            name: trine-config
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, so Argo CD would see a difference without them.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/name: trine
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
