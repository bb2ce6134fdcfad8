apiVersion: v2
name: trine
description: Replicated store for metrics, logs and traces, with the APIs of Prometheus, Loki and Tempo
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
keywords: [metrics, logs, traces, prometheus, loki, tempo, opentelemetry]
