# The metric that the component scale-by-rate uses, as values for the Helm chart of prometheus-adapter:
#   helm upgrade --install prometheus-adapter prometheus-community/prometheus-adapter --values prometheus-adapter.yaml
# Prometheus must give what it scrapes the labels `namespace` and `pod`, as its operator does.
rules:
  custom:
    - seriesQuery: 'holdfast_ops_total{namespace!="",pod!=""}'
      resources:
        overrides:
          namespace: { resource: namespace }
          pod: { resource: pod }
      name: { as: holdfast_ops_per_second }
      metricsQuery: sum(rate(<<.Series>>{<<.LabelMatchers>>}[1m])) by (<<.GroupBy>>)
