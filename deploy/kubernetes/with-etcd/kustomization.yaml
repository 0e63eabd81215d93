# Holdfast, and two etcd clusters of three members for its locks. This etcd has no TLS: for production, use the
# Helm chart or ../outside-etcd.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources: [../base, s0, s1]
configMapGenerator:
  - name: shards
    files: [shards.yaml]
images:
  - { name: holdfast, newName: registry.example/holdfast, newTag: 0.13.0 }
  - { name: gcr.io/etcd-development/etcd, newTag: v3.6.16 }
# components: [../aws, ../tls, ../scale-by-rate]
