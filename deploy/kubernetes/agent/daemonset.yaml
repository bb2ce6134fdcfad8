apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: trine-agent
  labels:
    app.kubernetes.io/name: trine-agent
spec:
  # The old pod ends before the new one starts, because two agents cannot share the state folder.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 10%
      maxSurge: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: trine-agent
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trine-agent
      # With these, each agent scrapes its own metrics.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9080"
    spec:
      serviceAccountName: trine-agent
      # Otherwise, Kubernetes would set variables that begin like the agent's own, such as TRINE_AGENT_PORT.
      enableServiceLinks: false
      # The log files belong to root. Their owner needs no capability to read them.
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      # Machines with taints have logs, too.
      tolerations:
        - operator: Exists
      nodeSelector:
        kubernetes.io/os: linux
      containers:
        - name: agent
          image: trine
          args:
            - agent
            - --url=http://trine.$(POD_NAMESPACE).svc:9090
            - --node-name=$(NODE_NAME)
            - --listen=[::]:9080
            - --state-dir=/var/lib/trine-agent
            - --outbox-size=1GiB
            - --scrape-config-file=/etc/trine-agent/node-jobs.yml
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - name: http
              containerPort: 9080
          # There is no liveness probe, because the kubelet removes old files while a killed agent starts again.
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 10
            timeoutSeconds: 3
          # The agent takes its budget from the memory limit.
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: state
              mountPath: /var/lib/trine-agent
            - name: pods
              mountPath: /var/log/pods
              readOnly: true
            # With Docker as the runtime, the files in /var/log/pods are links into this folder.
            - name: docker
              mountPath: /var/lib/docker/containers
              readOnly: true
            - name: config
              mountPath: /etc/trine-agent
              readOnly: true
      volumes:
        # The outbox and the positions outlive the pod and a reboot.
        - name: state
          hostPath:
            path: /var/lib/trine-agent
            type: DirectoryOrCreate
        - name: pods
          hostPath:
            path: /var/log/pods
        - name: docker
          hostPath:
            path: /var/lib/docker/containers
        - name: config
          configMap:
            name: trine-agent-config
