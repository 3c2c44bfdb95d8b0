# Copies the relay's database as it is written. REPLICA_URL says where to: s3://…, gs://…, abs://…, sftp://… or file:///….
# To restore, see docs/operators/relay.md, "Restore from a backup".
# For Litestream 0.5.15 or later; `restore-drill` beside this file tries yours.
# The health check asks through this socket.
socket:
  enabled: true
  path: /data/litestream.sock
dbs:
  - path: /data/relay.db
    replica:
      url: ${REPLICA_URL}
      # What a lost disk costs at most.
      sync-interval: 1s
