# Scrapes the nodes of cluster.yaml.
global:
  scrape_interval: 5s

rule_files: [/etc/prometheus/alerts.yaml]

scrape_configs:
  - job_name: phantomdb
    static_configs:
      - targets: ["node1:8080", "node2:8080", "node3:8080"]
    # The dashboard names a node by `instance`: node1, without the port.
    relabel_configs:
      - source_labels: [__address__]
        regex: "(.*):.*"
        target_label: instance
