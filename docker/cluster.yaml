# Three nodes with Prometheus and Grafana (README.md): docker compose -f docker/cluster.yaml up --build --wait
name: phantomdb-cluster

# The health check is the image's: /ready.
x-node: &node
  build:
    context: ..
    dockerfile: docker/Dockerfile
    args: [PHANTOMDB_BUILD_COMMIT]
  environment:
    PHANTOMDB_DATA_DIR: /data
    PHANTOMDB_SQL_ADDR: 0.0.0.0:5432
    PHANTOMDB_HTTP_ADDR: 0.0.0.0:8080
    PHANTOMDB_RPC_ADDR: 0.0.0.0:7432
    PHANTOMDB_JOIN: node1:7432,node2:7432,node3:7432
    PHANTOMDB_JOIN_TOKEN: ${PHANTOMDB_JOIN_TOKEN:?set it to at least 16 random characters, see docker/README.md}
    PHANTOMDB_PASSWORD_FILE: /run/secrets/password
    # The default is a quarter of the machine, which three nodes share here.
    PHANTOMDB_MEMORY: 10%
  secrets: [password]
  restart: unless-stopped
  stop_grace_period: 60s

services:
  node1:
    <<: *node
    command: [start, --advertise-addr=node1, "--locality=region=local,zone=a"]
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    command: [start, --advertise-addr=node2, "--locality=region=local,zone=b"]
    ports: ["127.0.0.1:5433:5432"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    command: [start, --advertise-addr=node3, "--locality=region=local,zone=c"]
    ports: ["127.0.0.1:5434:5432"]
    volumes: ["node3:/data"]

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro
      - ../packaging/monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.1.0
    environment:
      # Everybody who reaches the port may look; nobody can log in, not even with the default password of admin.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/phantomdb.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/datasource.yaml:/etc/grafana/provisioning/datasources/phantomdb.yaml:ro
      - ./grafana/provider.yaml:/etc/grafana/provisioning/dashboards/phantomdb.yaml:ro
      - ../packaging/monitoring/dashboard.json:/etc/grafana/dashboards/phantomdb.json:ro
    depends_on: [prometheus]
    restart: unless-stopped

secrets:
  password:
    environment: PHANTOMDB_PASSWORD

volumes:
  node1: {}
  node2: {}
  node3: {}
  prometheus: {}
