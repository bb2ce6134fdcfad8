# syntax=docker/dockerfile:1
# From the root of the repository: docker build -f deploy/docker/Dockerfile -t trine .
FROM rust:1-slim-bookworm AS build
WORKDIR /src
# The image has a C compiler, which zstd needs.
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --locked --release -p trine && cp target/release/trine /trine

FROM debian:bookworm-slim
RUN groupadd --gid 10001 trine \
    && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/trine --shell /usr/sbin/nologin trine \
    && install -d -o 10001 -g 10001 /var/lib/trine
COPY --from=build /trine /usr/local/bin/trine
USER 10001:10001
# Relative paths in the configuration start here. The default data directory is ./data.
WORKDIR /var/lib/trine
VOLUME /var/lib/trine
# All APIs; the same on the ports of Loki, Tempo and Mimir; OTLP gRPC and HTTP; node to node; gossip.
EXPOSE 9090 3100 3200 8080 4317 4318 7070 7071/udp
# Ports of Jaeger, Zipkin and syslog, which are open once the section `listen` names them.
EXPOSE 14250 14268 6831/udp 6832/udp 9411 1514 1514/udp
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/trine"]
CMD ["node", "--data-dir", "/var/lib/trine"]
