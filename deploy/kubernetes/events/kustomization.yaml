# Stores the events of all namespaces as log lines. Add this directory to the `components` of your overlay, and set its
# `namespace`. See docs/operations/kubernetes-events.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

resources:
  - rights.yaml

patches:
  - target: {kind: StatefulSet, name: trine}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: TRINE__KUBERNETES_EVENTS__ENABLED, value: "true"}
