# What a Prometheus needs for a relay; `targets` is the relay's --metrics.
rule_files: [alerts.yml]
scrape_configs:
  - job_name: messaging-relay
    scrape_interval: 15s
    static_configs:
      - targets: ["127.0.0.1:9464"]
  # With an issuer, add its --metrics:
  # - job_name: messaging-issuer
  #   static_configs:
  #     - targets: ["127.0.0.1:9465"]
  # With an auditor, add the node exporter on its host:
  # - job_name: messaging-audit
  #   static_configs:
  #     - targets: ["auditor.example:9100"]
