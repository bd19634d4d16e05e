apiVersion: 1
providers:
  - name: phantomdb
    type: file
    options:
      path: /etc/grafana/dashboards
