# Optional agent on each machine, for the logs of all pods and the metrics of the machine. Add this directory to the `components`
# of your overlay, and set its `namespace`. That namespace must allow hostPath. docs/agent/deployment.md has an example.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

resources:
  - rights.yaml
  - daemonset.yaml

# The file is a copy of deploy/agents/node-jobs.yml, because Kustomize reads nothing outside this directory.
configMapGenerator:
  - name: trine-agent-config
    files:
      - node-jobs.yml

images:
  - name: trine
    newName: trine
    newTag: 0.4.0
