# A node, alone or of a cluster. Build from the root of the repository:
#   docker build -f docker/Dockerfile -t phantomdb .
FROM rust:1.100-bookworm AS build
COPY scripts/setup.sh /setup.sh
RUN /setup.sh rsync pgo package
ARG PHANTOMDB_BUILD_COMMIT
ARG TARGETARCH
RUN --mount=type=bind,target=/context \
    --mount=type=cache,id=phantomdb-registry,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=phantomdb-build-$TARGETARCH,target=/cache,sharing=locked \
    /context/docker/build.sh /cache /out

FROM debian:bookworm-slim
# The C++ runtime is RocksDB's; curl is for the health check, the certificates for object stores.
RUN apt-get update && apt-get install -y --no-install-recommends curl ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 --home-dir /data phantomdb && install -d -o phantomdb -m 0700 /data
COPY --from=build /out /usr/local
USER 10001
VOLUME /data
# SQL, other nodes, HTTP.
EXPOSE 5432 7432 8080
HEALTHCHECK --interval=10s --timeout=2s --start-period=30s \
    CMD address=${PHANTOMDB_HTTP_ADDR:-:8080}; curl -fsS --noproxy '*' "http://127.0.0.1:${address##*:}/ready"
# Not --insecure. Without PHANTOMDB_PASSWORD_FILE or PHANTOMDB_PASSWORD the first start makes a password for the role postgres,
# prints it once (docker logs) and keeps it in /data.
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["start"]
