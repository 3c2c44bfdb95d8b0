# A tau spine in an image without a shell. compose.yml builds it from the repository's top folder.
ARG RUST=1.95
FROM docker.io/library/rust:${RUST}-slim-trixie AS build
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /build
COPY . .
RUN cargo build --locked --release --package messaging-programs --bin messaging && install -d -m 0700 /data

FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /build/target/release/messaging /usr/local/bin/
COPY --from=build --chown=65532:65532 /data /data
VOLUME /data
EXPOSE 8787
ENTRYPOINT ["/usr/local/bin/messaging", "tau", "spine"]
CMD ["--listen", "0.0.0.0:8787", "--db", "/data/spine.db"]
