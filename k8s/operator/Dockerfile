# The operator. It runs the server's admin commands, so it extends the server's image. Build from the root of the repository:
#   docker build -f k8s/operator/Dockerfile -t phantomdb-operator:0.2.0 .
ARG SERVER_IMAGE=phantomdb:0.2.0

FROM rust:1.100-bookworm AS build
RUN --mount=type=bind,target=/context \
    cd /context/k8s/operator && cargo build --locked --release --target-dir /target \
    && ./install.sh /target/release/phantomdb-operator /out

FROM $SERVER_IMAGE
COPY --from=build /out /usr/local
HEALTHCHECK NONE
ENTRYPOINT ["phantomdb-operator"]
CMD []
