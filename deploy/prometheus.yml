# Prometheus configuration for one node and one gateway. Prometheus must reach their HTTP ports.
global:
  scrape_interval: 10s
rule_files: [alerts.yml]
scrape_configs:
  # Remove this job for a site, which serves all metrics on the port of the next job.
  - job_name: weft
    metrics_path: /metrics
    static_configs:
      - targets: ["127.0.0.1:4811"]
  # Remove this job if there is no gateway.
  - job_name: weft-gateway
    # For a site, store the token of `weft token new prometheus --all` in this file.
    # authorization: {credentials_file: /etc/prometheus/weft.token}
    static_configs:
      - targets: ["127.0.0.1:4880"]
