# Generated from deploy/kubernetes/base/autoscaler.yaml by tools/sync-chart.js. Do not edit.
# Scales the processes by CPU load, which metrics-server reports. ../scale-by-rate adds the request rate.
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
    # Scale slowly, because each change moves slots.
    scaleUp:
      stabilizationWindowSeconds: 30
      policies: [{ type: Pods, value: 2, periodSeconds: 60 }]
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]
