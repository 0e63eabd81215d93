# Use a Network Load Balancer. An Application Load Balancer keeps idle connections longer than Holdfast's 10 s, so
# it would send requests on connections that are closing (docs/operating/proxies.md).
#
# Install the AWS Load Balancer Controller first. With kustomize, add this folder to `components`. With Helm, copy
# these settings to `service`, admit your VPC in `networkPolicy.extraFrom`, and set `preStopSeconds: 60`.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-aws
  annotations:
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
    # Route directly to the pods.
    service.beta.kubernetes.io/aws-load-balancer-nlb-target-type: ip
    # If Holdfast runs without TLS, use http.
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-protocol: https
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-path: /readyz
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-interval: '5'
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-timeout: '2'
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-healthy-threshold: '2'
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-unhealthy-threshold: '2'
    # Holdfast closes its connections itself when it stops.
    service.beta.kubernetes.io/aws-load-balancer-target-group-attributes: deregistration_delay.timeout_seconds=60
spec:
  type: LoadBalancer
  loadBalancerClass: service.k8s.aws/nlb
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: http, port: 7420, targetPort: http }
