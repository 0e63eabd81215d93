# Lets prometheus-operator scrape the processes. It needs an API key with the `read` right:
#   kubectl --namespace holdfast create secret generic holdfast-metrics --from-literal key=hf_…
# The network policy admits Prometheus only from a namespace with this label:
#   kubectl label namespace monitoring holdfast-clients=true
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast
  namespace: holdfast
spec:
  # The alerts select job="holdfast". Without this the job would be holdfast/holdfast.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  podMetricsEndpoints:
    - port: http
      interval: 10s
      scheme: https
      # For the self-signed certificate of docs/operating/kubernetes.md. With another, give its name and its CA.
      tlsConfig:
        serverName: holdfast
        ca: { secret: { name: holdfast-tls, key: tls.crt } }
      authorization:
        credentials: { name: holdfast-metrics, key: key }
