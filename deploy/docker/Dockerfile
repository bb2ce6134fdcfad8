# syntax=docker/dockerfile:1
# Builds the image from source. From the root of the repository: docker build -f deploy/docker/Dockerfile -t trine:0.4.0 .
# deploy/release makes the same image without Docker, and reads the last stage of this file for that.
FROM rust:1.100-slim-bookworm AS build
WORKDIR /src
# The image has a C compiler, which zstd needs.
COPY . .
ENV RUSTFLAGS='--cfg getrandom_backend="linux_getrandom"'
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo rustc --locked --profile shipped -p trine --bin trine -- -C target-feature=+crt-static \
    && install -D target/shipped/trine /image/usr/local/bin/trine \
    && install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
    && deploy/licences /tmp "$(dpkg --print-architecture)" \
    && install -D -m 644 /tmp/licences.txt /image/usr/share/doc/trine/licences.txt \
    && install -d -o 10001 -g 10001 /image/var/lib/trine

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin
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
