# A node, alone or of a cluster. Build from the root of the repository:
#   docker build --build-arg PHANTOMDB_BUILD_COMMIT=$(git rev-parse --short=7 HEAD) -f docker/Dockerfile -t phantomdb .
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
ARG PHANTOMDB_BUILD_COMMIT
RUN CARGO_TARGET_DIR=/target make pgo

FROM debian:bookworm-slim
# The C++ runtime is RocksDB's; curl is for the health check, the certificates for object stores.
RUN apt-get update && apt-get install -y --no-install-recommends libstdc++6 curl ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 --home-dir /data phantomdb && install -d -o phantomdb -m 0700 /data
COPY --from=build /target/pgo/release/phantomdb /usr/local/bin/phantomdb
USER 10001
VOLUME /data
# SQL, other nodes, HTTP.
EXPOSE 5432 7432 8080
HEALTHCHECK --interval=10s --timeout=2s --start-period=30s CMD curl -fsS http://127.0.0.1:8080/ready
# Not --insecure. Without PHANTOMDB_PASSWORD_FILE or PHANTOMDB_PASSWORD the first start makes a password for the role postgres,
# prints it once (docker logs) and keeps it in /data.
ENTRYPOINT ["phantomdb"]
CMD ["start", "--data-dir", "/data", "--sql-addr", "0.0.0.0:5432", "--http-addr", "0.0.0.0:8080"]
