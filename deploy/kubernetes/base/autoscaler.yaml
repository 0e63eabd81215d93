# As many processes as the CPU load needs, which metrics-server reports. ../scale-by-rate adds the rate of operations.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: holdfast
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: holdfast }
  minReplicas: 3
  maxReplicas: 12
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: 80 }
  behavior:
    # Each change moves slots, so it should last.
    scaleUp:
      stabilizationWindowSeconds: 30
      policies: [{ type: Pods, value: 2, periodSeconds: 60 }]
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
