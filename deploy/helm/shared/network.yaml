# Generated from deploy/kubernetes/base/network.yaml by tools/sync-chart.js. Do not edit.
# Admits connections from this namespace, and from namespaces with the label holdfast-clients=true. Outgoing
# connections are not restricted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: { holdfast-clients: 'true' }
      ports:
        - { port: http }
