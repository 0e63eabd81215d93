# Helm values for prometheus-adapter. They provide the metric that the component scale-by-rate uses:
#   helm upgrade --install prometheus-adapter prometheus-community/prometheus-adapter --values prometheus-adapter.yaml
# Prometheus must add the labels `namespace` and `pod` to its targets, as prometheus-operator does.
rules:
  custom:
    - seriesQuery: 'holdfast_ops_total{namespace!="",pod!=""}'
      resources:
        overrides:
          namespace: { resource: namespace }
          pod: { resource: pod }
      name: { as: holdfast_ops_per_second }
      metricsQuery: sum(rate(<<.Series>>{<<.LabelMatchers>>}[1m])) by (<<.GroupBy>>)
