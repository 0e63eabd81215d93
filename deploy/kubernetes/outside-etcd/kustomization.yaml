# Holdfast with external etcd clusters. List their addresses in shards.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources: [../base]
configMapGenerator:
  - name: shards
    files: [shards.yaml]
images:
  - { name: holdfast, newName: registry.example/holdfast, newTag: 0.15.0 }
# You can add ../aws and ../scale-by-rate.
components: [../tls]
