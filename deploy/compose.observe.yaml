# Adds monitoring to compose.yaml: Grafana on port 3000, Prometheus on 9090, Alertmanager on 9093.
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.observe.yaml up --build --wait

x-observer: &observer
  network_mode: service:machine
  restart: unless-stopped

services:
  machine:
    ports:
      - 127.0.0.1:3000:3000
      - 127.0.0.1:9090:9090
      - 127.0.0.1:9093:9093

  prometheus:
    <<: *observer
    image: prom/prometheus:v3.17.0
    # Port 7420 is HAProxy here, so scrape each process on its own port.
    entrypoint: [sh, -c]
    command:
      - >-
        cp /config/*.yml . &&
        sed -i "s/'127.0.0.1:7420'/'127.0.0.1:7421', '127.0.0.1:7422', '127.0.0.1:7423'/" prometheus.yml &&
        exec prometheus --config.file=prometheus.yml
    working_dir: /prometheus
    volumes: ['prometheus:/prometheus', './prometheus:/config:ro']
  # Without the secrets named in alertmanager.yml, alerts appear only on Alertmanager's own page.
  alertmanager:
    <<: *observer
    image: prom/alertmanager:v0.35.1
    command: [--config.file=/etc/alertmanager/alertmanager.yml, --cluster.listen-address=]
    volumes: ['./alertmanager:/etc/alertmanager:ro']
  grafana:
    <<: *observer
    # The dashboards and the plugin below are written for 11.6, and no test runs a Grafana to check them on a later one.
    image: grafana/grafana:11.6.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      # This plugin version needs Grafana 10.4.8. Later versions may need a newer Grafana.
      GF_PLUGINS_PREINSTALL: yesoreyeram-infinity-datasource@3.7.1
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/etc/grafana/dashboards/holdfast:ro
  node-exporter: { <<: *observer, image: 'prom/node-exporter:v1.13.1' }
  redis-exporter: { <<: *observer, image: 'oliver006/redis_exporter:v1.102.0' }

volumes:
  prometheus:
