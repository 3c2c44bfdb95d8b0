# A tau spine behind Caddy, which terminates TLS. See docs/users/tau.md.
#
#   printf 'TAU_HOST=tau.example.com\nHUB_TOKEN=%s\n' "$(openssl rand -hex 32)" >deploy/tau/.env
#   docker compose -f deploy/tau/compose.yml up --detach --build
name: messaging-tau

# Docker's default log grows until the disk is full.
x-logging: &logging
  driver: json-file
  options: {max-size: 20m, max-file: "5"}

services:
  spine:
    build:
      context: ../..
      dockerfile: deploy/tau/Dockerfile
    image: messaging-tau-spine
    restart: unless-stopped
    logging: *logging
    command: [--listen, "0.0.0.0:8787", --db, /data/spine.db, --trusted-proxy, 172.31.251.0/28]
    environment:
      ADDRESS: ${TAU_HOST:?your tau address, such as tau.example.com}
      HUB_TOKEN: ${HUB_TOKEN:?a long random secret for your hub}
      TAU_MODE: ${TAU_MODE:-local}
      BRAIN_URL: ${BRAIN_URL:-}
      KEEP_AWAKE: ${KEEP_AWAKE:-}
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes: ["data:/data"]
    # `cards` leads out: the spine fetches each sender's card.
    networks: [proxied, cards]

  caddy:
    image: docker.io/library/caddy:2
    restart: unless-stopped
    logging: *logging
    command: [caddy, reverse-proxy, --from, "${TAU_HOST}", --to, "spine:8787"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    ports: ["80:80", "443:443"]
    volumes: ["certificates:/data"]
    networks: [proxied, outside]
    depends_on: [spine]

# Docker 26 has no pool of IPv6 subnets, so a network with IPv6 names its own.
networks:
  # Only Caddy and the spine: any other container here could spoof a client address.
  proxied:
    internal: true
    ipam:
      config: [{subnet: 172.31.251.0/28}]
  cards:
    enable_ipv6: ${IPV6:-true}
    ipam:
      config: [{subnet: "fd6b:91c4:27e3:3::/64"}]
  outside:
    enable_ipv6: ${IPV6:-true}
    ipam:
      config: [{subnet: "fd6b:91c4:27e3:4::/64"}]

volumes:
  data: {}
  certificates: {}
