# TLS for clients, probes and peers, with the secret holdfast-tls: see docs/operating/kubernetes.md. with-etcd and
# outside-etcd include it. Without it, clients send their API keys in clear.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  # It merges, so an overlay may list this component again.
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: { name: holdfast }
      spec:
        template:
          spec:
            containers:
              - name: holdfast
                env:
                  - { name: HOLDFAST_TLS_CERT, value: /etc/holdfast/tls/tls.crt }
                  - { name: HOLDFAST_TLS_KEY, value: /etc/holdfast/tls/tls.key }
                startupProbe: { httpGet: { scheme: HTTPS } }
                livenessProbe: { httpGet: { scheme: HTTPS } }
                readinessProbe: { httpGet: { scheme: HTTPS } }
                volumeMounts:
                  - { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
            volumes:
              - { name: tls, secret: { secretName: holdfast-tls } }
