# The relay in an image without a shell: one program, one user, one folder that it writes.
#
#   docker build -f deploy/relay/Dockerfile -t messaging-relay .
#
# The folder given last is the repository. Only what .dockerignore lets through is sent.
#
# The compiler of rust-toolchain.toml, which stays outside: it would ask for more than a build needs.
ARG RUST=1.95
FROM docker.io/library/rust:${RUST}-slim-trixie AS build
# SQLite and the cryptography bring C of their own.
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY . .
RUN cargo build --locked --release --package messaging-relay
# The folder of the database: a volume that is empty takes over its owner.
RUN install -D target/release/messaging-relay /image/usr/local/bin/messaging-relay && install -d -m 0700 /image/data

FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /image/usr /usr
COPY --from=build --chown=65532:65532 /image/data /data
USER 65532:65532
WORKDIR /data
VOLUME /data
ENV MESSAGING_RELAY_LISTEN=0.0.0.0:8080 MESSAGING_RELAY_DB=/data/relay.db
EXPOSE 8080 9464
# The program asks itself: there is no shell and no curl here.
HEALTHCHECK --interval=30s --timeout=6s --start-period=10s --retries=3 CMD ["/usr/local/bin/messaging-relay", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/messaging-relay"]
