# The Holdfast processes. The overlays with-etcd and outside-etcd add the shards.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - holdfast.yaml
  - autoscaler.yaml
  - network.yaml
labels:
  - pairs: { app.kubernetes.io/part-of: holdfast }
