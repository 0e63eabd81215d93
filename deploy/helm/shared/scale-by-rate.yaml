# Generated from deploy/kubernetes/scale-by-rate/kustomization.yaml by tools/sync-chart.js. Do not edit.
# Also scales the processes by request rate. Install prometheus-adapter first (../prometheus-adapter.yaml), because
# an autoscaler that can't read one of its metrics never scales down.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: HorizontalPodAutoscaler, name: holdfast }
    patch: |
      - op: add
        path: /spec/metrics/-
        value:
          type: Pods
          pods:
            metric: { name: holdfast_ops_per_second }
            target: { type: AverageValue, averageValue: 50k }
