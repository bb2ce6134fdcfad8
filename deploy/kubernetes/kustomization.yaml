# kubectl create secret generic trine-cluster-key --from-literal=key="$(openssl rand -hex 32)"
# kubectl apply -k deploy/kubernetes
#
# This installs into the current namespace of kubectl. Use an overlay to set the namespace, the image, the storage class and the
# sizes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

resources:
  - serviceaccount.yaml
  - services.yaml
  - statefulset.yaml
  - poddisruptionbudget.yaml
  - networkpolicy.yaml

# The name of the ConfigMap ends in a hash of its content, so a change restarts the pods one by one.
configMapGenerator:
  - name: trine-config
    files:
      - trine.toml

images:
  - name: trine
    newName: trine
    newTag: 0.4.0
