# Enables TLS for clients, probes and peers. Create the secret holdfast-tls with cert-manager, or with `kubectl
# create secret tls holdfast-tls --cert cert.pem --key key.pem`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: Deployment, name: holdfast }
    patch: |
      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: tls, secret: { secretName: holdfast-tls } }
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: tls, mountPath: /etc/holdfast/tls, readOnly: true }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: HOLDFAST_TLS_CERT, value: /etc/holdfast/tls/tls.crt }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: HOLDFAST_TLS_KEY, value: /etc/holdfast/tls/tls.key }
      - op: add
        path: /spec/template/spec/containers/0/startupProbe/httpGet/scheme
        value: HTTPS
      - op: add
        path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme
        value: HTTPS
      - op: add
        path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme
        value: HTTPS
  # Applies only with ../aws, which must be listed before this component.
  - target: { kind: Service, name: holdfast-aws }
    patch: |
      - op: replace
        path: /metadata/annotations/service.beta.kubernetes.io~1aws-load-balancer-healthcheck-protocol
        value: https
