# One node with a volume (README.md): docker compose -f docker/compose.yaml up --build
services:
  phantomdb:
    build:
      context: ..
      dockerfile: docker/Dockerfile
    environment:
      PHANTOMDB_PASSWORD_FILE: /run/secrets/password
    secrets: [password]
    ports:
      - "127.0.0.1:5432:5432"
      - "127.0.0.1:8080:8080"
    volumes:
      - data:/data
    stop_grace_period: 60s
secrets:
  password:
    environment: PHANTOMDB_PASSWORD
volumes:
  data: {}
