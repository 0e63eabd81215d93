# The dashboards find these data sources by their uid.
apiVersion: 1
datasources:
  - name: Prometheus
    uid: holdfast-prometheus
    type: prometheus
    url: http://127.0.0.1:9090
    isDefault: true
    jsonData: { timeInterval: 10s } # the scrape interval of prometheus.yml
  # Metrics never contain lock names, so the Infinity plugin queries Holdfast for them.
  - name: Holdfast
    uid: holdfast-service
    type: yesoreyeram-infinity-datasource
    url: http://127.0.0.1:7420
    # With API keys, pass a key with the `read` right through Grafana's environment:
    # jsonData: { auth_method: bearerToken, allowedHosts: ['http://127.0.0.1:7420'] }
    # secureJsonData: { bearerToken: $HOLDFAST_API_KEY }
