# Traefik in front of a relay: a file for its file provider (`providers.file.filename`).
#
# Traefik forwards WebSockets as they are. Two settings stand in its own configuration, not here:
# - `entryPoints.<name>.forwardedHeaders.insecure` must stay false, else clients choose the address they are counted under;
# - `entryPoints.<name>.transport.respondingTimeouts.readTimeout` ends no WebSocket, but `idleTimeout` of a load balancer in
#   front of Traefik may: it has to be above 90 s.
http:
  routers:
    relay:
      # The last two paths are a key directory's.
      rule: >-
        Host(`relay.example`) && (Path(`/v1/connect`) || PathPrefix(`/v1/files/`) || Path(`/healthz`) || Path(`/readyz`)
        || Path(`/.well-known/messaging.json`) || Path(`/.well-known/jwks.json`))
      service: relay
      tls: {}
  services:
    relay:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:8080
        healthCheck:
          path: /healthz
          interval: 10s
          timeout: 3s
