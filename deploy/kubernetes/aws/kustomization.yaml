# Adds an AWS Network Load Balancer, which the AWS Load Balancer Controller creates.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [load-balancer.yaml]
patches:
  - target: { kind: Deployment, name: holdfast }
    patch: |
      # Keep serving until the balancer stops sending new connections, which takes longer than for the nodes.
      - op: replace
        path: /spec/template/spec/containers/0/lifecycle/preStop/sleep/seconds
        value: 60
      - op: replace
        path: /spec/template/spec/terminationGracePeriodSeconds
        value: 370
  - target: { kind: NetworkPolicy, name: holdfast }
    patch: |
      # The balancer connects from VPC addresses. Its security group controls who may use it.
      - op: add
        path: /spec/ingress/-
        value: { from: [{ ipBlock: { cidr: 0.0.0.0/0 } }], ports: [{ port: http }] }
