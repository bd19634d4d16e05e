# One node with a volume (README.md): docker compose -f docker/compose.yaml up --build
# The project names the volume. An installation without the variable has its data in docker_data, and has to keep that.
name: ${PHANTOMDB_PROJECT:-docker}

services:
  phantomdb:
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args: [PHANTOMDB_BUILD_COMMIT]
    environment:
      PHANTOMDB_PASSWORD_FILE: /run/secrets/password
      # Other services of the project reach it under this name.
      PHANTOMDB_TLS_HOSTS: phantomdb
      # A browser on the host arrives from the address of Docker's bridge, which `auto` takes for another machine.
      PHANTOMDB_CONSOLE: "on"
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
