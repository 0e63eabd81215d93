# Mutual TLS for the etcd of with-etcd, with the secret holdfast-etcd-tls: see docs/operating/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: Deployment, name: holdfast }
    patch: |
      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: etcd, secret: { secretName: holdfast-etcd-tls } }
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: etcd, mountPath: /etc/holdfast/etcd, readOnly: true }
  - target: { kind: StatefulSet }
    path: members.yaml
