# A relay for others on one machine: Caddy ends TLS, Litestream copies the database elsewhere as it is written.
#
#   cp deploy/relay/env.example deploy/relay/.env      # then fill it in
#   docker compose -f deploy/relay/compose.yml up --detach --build
#   docker compose -f deploy/relay/compose.yml exec relay messaging-relay stats
name: messaging-relay

# Docker's default log grows until the disk is full.
x-logging: &logging
  driver: json-file
  options: {max-size: 20m, max-file: "5"}

services:
  relay:
    build:
      context: ../..
      dockerfile: deploy/relay/Dockerfile
    image: messaging-relay
    restart: unless-stopped
    logging: *logging
    environment:
      # The origin that clients dial, to the letter. Another one, and every client hangs up.
      MESSAGING_RELAY_RELAY_ID: wss://${RELAY_HOST:?the name under which clients reach the relay}
      MESSAGING_RELAY_GENESIS_ALLOW: ${GENESIS_ALLOW:-none}
      # Caddy's side of the network below. Without it, all clients count as one address.
      MESSAGING_RELAY_TRUSTED_PROXY: 172.31.250.0/28
      # Encrypted files are kept in the volume for a week, and are not backed up.
      MESSAGING_RELAY_FILE_BYTES: ${FILE_BYTES:-214748364800}
      MESSAGING_RELAY_METRICS: 0.0.0.0:9464
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # The relay stops by itself within 10 s.
    stop_grace_period: 20s
    ulimits:
      # A file for each connection, before and after its hello, and some more.
      nofile: 16384
    volumes: ["data:/data"]
    # Neither leads out. A key directory asks its issuer and the hosts that it wakes: it needs `outside` too.
    networks: [proxied, watched]

  caddy:
    image: docker.io/library/caddy:2
    restart: unless-stopped
    logging: *logging
    environment:
      RELAY_HOST: ${RELAY_HOST:?the name under which clients reach the relay}
      RELAY: relay:8080
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    ports: ["80:80", "443:443", "443:443/udp"]
    volumes:
      - ../proxy/Caddyfile:/etc/caddy/Caddyfile:ro
      - certificates:/data
    networks: [proxied, outside]
    depends_on: [relay]

  litestream:
    # Not before 0.5.15: earlier ones can miss a commit that meets their checkpoint, and say nothing.
    image: docker.io/litestream/litestream:0.5.17
    restart: unless-stopped
    logging: *logging
    # The relay's own user: the database is readable to nobody else.
    user: "65532:65532"
    entrypoint: [/bin/sh, /etc/litestream-start]
    command: [replicate]
    environment:
      REPLICA_URL: ${REPLICA_URL:?where the copy goes, such as s3://bucket/relay}
      LITESTREAM_ACCESS_KEY_ID: ${LITESTREAM_ACCESS_KEY_ID:-}
      LITESTREAM_SECRET_ACCESS_KEY: ${LITESTREAM_SECRET_ACCESS_KEY:-}
      LITESTREAM_AZURE_ACCOUNT_KEY: ${LITESTREAM_AZURE_ACCOUNT_KEY:-}
      LITESTREAM_AZURE_SAS_TOKEN: ${LITESTREAM_AZURE_SAS_TOKEN:-}
    # Litestream keeps running when it cannot write the backup. This check fails until the newest commit is backed up.
    healthcheck:
      test: [CMD, litestream, sync, -wait, -timeout, "20", -socket, /data/litestream.sock, /data/relay.db]
      interval: 60s
      timeout: 25s
      retries: 3
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes:
      - ./litestream.yml:/etc/litestream.yml:ro
      - ./litestream-start:/etc/litestream-start:ro
      - data:/data
      # For REPLICA_URL=file:///backup. Without BACKUP_FOLDER it is an empty volume that Litestream cannot write.
      - ${BACKUP_FOLDER:-no-backup-folder}:/backup
    networks: [outside]
    depends_on:
      relay:
        condition: service_healthy

# Docker 26 has no pool of IPv6 subnets, so a network with IPv6 names its own.
networks:
  # Only Caddy and the relay: any other container on this network could spoof a client address.
  proxied:
    internal: true
    ipam:
      config: [{subnet: 172.31.250.0/28}]
  # For your Prometheus: anyone who can reach the metrics can read them.
  watched:
    internal: true
  # Without IPv6 here, Docker proxies every IPv6 client from one IPv4 address, and they all share its limits.
  outside:
    enable_ipv6: ${IPV6:-true}
    ipam:
      config: [{subnet: "fd6b:91c4:27e3:1::/64"}]

volumes:
  data: {}
  certificates: {}
  no-backup-folder: {}
