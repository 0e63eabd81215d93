# Holdfast, and two etcd clusters of three members for its locks.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources: [../base, s0, s1]
configMapGenerator:
  - name: shards
    files: [shards.yaml]
images:
  - { name: holdfast, newName: registry.example/holdfast, newTag: 0.15.0 }
  - { name: gcr.io/etcd-development/etcd, newTag: v3.6.18 }
# You can add ../aws and ../scale-by-rate.
components: [../tls, ../etcd-tls]
