# Optional rights for Kubernetes discovery and for the objects of the Prometheus operator. Add this directory to the
# `components` of your overlay, and set its `namespace`. docs/operations/kubernetes-monitors.md has an example.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

resources:
  - discovery.yaml
  - secrets.yaml
