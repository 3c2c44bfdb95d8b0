# Each alert of alerts.yml meets its trouble, and a healthy relay sets off none: promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="messaging-relay", instance="r"}'
        values: 0x10
    alert_rule_test:
      - alertname: RelayDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: r, job: messaging-relay, severity: page}
            exp_annotations:
              summary: The relay at r does not answer
              runbook: docs/operators/runbook.md#relaydown
  - interval: 1m
    input_series:
      - series: 'relay_unready{instance="r", why="store_closed"}'
        values: 1x10
    alert_rule_test:
      - alertname: RelayNotReady
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: r, why: store_closed, severity: page}
            exp_annotations:
              summary: The relay at r cannot serve, store_closed
              runbook: docs/operators/runbook.md#relaynotready
  - interval: 1m
    input_series:
      - series: 'relay_unready{instance="a", why="standby"}'
        values: 0 0 0 1x10
      - series: 'relay_unready{instance="b", why="standby"}'
        values: 1x10 0 1 0 1 0
    alert_rule_test:
      - {alertname: RelayLeaseFree, eval_time: 2m, exp_alerts: []}
      - {alertname: RelayNotReady, eval_time: 8m, exp_alerts: []}
      - alertname: RelayLeaseFree
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations:
              summary: No relay holds the lease on PostgreSQL
              runbook: docs/operators/runbook.md#relayleasefree
      - alertname: RelayLeaseFlaps
        eval_time: 15m
        exp_alerts:
          - exp_labels: {instance: b, why: standby, severity: ticket}
            exp_annotations:
              summary: The relay at b keeps losing its lease on PostgreSQL
              runbook: docs/operators/runbook.md#relayleaseflaps
  - interval: 1m
    input_series:
      - series: 'relay_store_failing{instance="r"}'
        values: 1x10
    alert_rule_test:
      - alertname: RelayStoreFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: r, severity: page}
            exp_annotations:
              summary: The relay at r cannot write its database
              runbook: docs/operators/runbook.md#relaystorefailing
  - interval: 1m
    input_series:
      - series: 'process_start_time_seconds{job="messaging-relay", instance="r"}'
        values: 1 1 100 200 300 300
    alert_rule_test:
      - alertname: RelayRestarts
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: r, job: messaging-relay, severity: page}
            exp_annotations:
              summary: The relay at r was started 3 times within half an hour
              runbook: docs/operators/runbook.md#relayrestarts
  - interval: 1m
    input_series:
      - series: 'relay_limit{instance="r", limit="queue-rows"}'
        values: 100x20
      - series: 'relay_limit_used{instance="r", limit="queue-rows"}'
        values: 100x20
      - series: 'relay_queue_full_total{instance="r"}'
        values: 0+3x20
    alert_rule_test:
      - alertname: RelayQueueFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, severity: page}
            exp_annotations:
              summary: The relay at r refuses envelopes for a full queue
              runbook: docs/operators/runbook.md#relayqueuefull
  - interval: 1m
    input_series:
      - series: 'relay_file_errors_total{instance="r", reason="storage"}'
        values: 0+3x20
    alert_rule_test:
      - alertname: RelayFilesFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, reason: storage, severity: ticket}
            exp_annotations:
              summary: The relay at r cannot use its store for files
              runbook: docs/operators/runbook.md#relayfilesfailing
  - interval: 1m
    input_series:
      - series: 'relay_limit{instance="r", limit="seen-rows"}'
        values: 100x40
      - series: 'relay_limit_used{instance="r", limit="seen-rows"}'
        values: 70+1x29 100x10
    alert_rule_test:
      - {alertname: RelayLimitNear, eval_time: 9m, exp_alerts: []}
      - alertname: RelayLimitNear
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, limit: seen-rows, severity: ticket}
            exp_annotations:
              summary: The relay at r has used over 80 % of seen-rows
              runbook: docs/operators/runbook.md#relaylimitnear
      - {alertname: RelayFull, eval_time: 20m, exp_alerts: []}
      - alertname: RelayFull
        eval_time: 35m
        exp_alerts:
          - exp_labels: {instance: r, limit: seen-rows, severity: page}
            exp_annotations:
              summary: The table of ids of the relay at r is full
              runbook: docs/operators/runbook.md#relayfull
  - interval: 1m
    input_series:
      - series: 'relay_file_warnings_total{instance="r", cap="no_space"}'
        values: 0x10 1x10
    alert_rule_test:
      - {alertname: RelayFilesNearlyFull, eval_time: 9m, exp_alerts: []}
      - alertname: RelayFilesNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, cap: no_space, severity: ticket}
            exp_annotations:
              summary: Files at r need over 80 % of the limit no_space
              runbook: docs/operators/runbook.md#relayfilesnearlyfull
  - interval: 1m
    input_series:
      - series: 'relay_seen_full_total{instance="r"}'
        values: 0+3x20
    alert_rule_test:
      - alertname: RelaySeenFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, severity: ticket}
            exp_annotations:
              summary: The relay at r refuses envelopes because it remembers too many ids
              runbook: docs/operators/runbook.md#relayseenfull
  - interval: 1m
    input_series:
      - series: 'relay_connections_refused_total{instance="r", reason="preauth_address"}'
        values: 0+3x20
    alert_rule_test:
      - alertname: RelayTurnsAway
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, reason: preauth_address, severity: page}
            exp_annotations:
              summary: The relay at r turns connections away, preauth_address
              runbook: docs/operators/runbook.md#relayturnsaway
  - interval: 1m
    input_series:
      - series: 'relay_connections{instance="r", state="auth"}'
        values: 0x40
      - series: 'relay_frames_out_total{instance="r", t="challenge"}'
        values: 0+1x40
    alert_rule_test:
      - alertname: RelayNobodyStays
        eval_time: 40m
        exp_alerts:
          - exp_labels: {instance: r, severity: page}
            exp_annotations:
              summary: Clients reach the relay at r, and none of them gets in
              runbook: docs/operators/runbook.md#relaynobodystays
  - interval: 1m
    input_series:
      - series: 'relay_auth_failures_total{instance="r", code="bad_signature"}'
        values: 0+60x40
    alert_rule_test:
      - alertname: RelayAuthFailures
        eval_time: 40m
        exp_alerts:
          - exp_labels: {instance: r, code: bad_signature, severity: ticket}
            exp_annotations:
              summary: The relay at r refuses one hello after another, bad_signature
              runbook: docs/operators/runbook.md#relayauthfailures
  - interval: 1m
    input_series:
      - series: 'relay_rate_limited_total{instance="r"}'
        values: 0+600x40
    alert_rule_test:
      - alertname: RelayRateLimits
        eval_time: 40m
        exp_alerts:
          - exp_labels: {instance: r, severity: ticket}
            exp_annotations:
              summary: Machines send more than their share to the relay at r
              runbook: docs/operators/runbook.md#relayratelimits
  - interval: 1m
    input_series:
      - series: 'relay_slow_terminations_total{instance="r", reason="budget"}'
        values: 0+1x20
    alert_rule_test:
      - alertname: RelaySlowClients
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: r, reason: budget, severity: ticket}
            exp_annotations:
              summary: The relay at r drops connections to stay within its memory
              runbook: docs/operators/runbook.md#relayslowclients
  - interval: 1m
    input_series:
      - series: 'relay_commit_seconds_bucket{instance="r", le="0.25"}'
        values: 0+90x40
      - series: 'relay_commit_seconds_bucket{instance="r", le="0.5"}'
        values: 0+100x40
      - series: 'relay_commit_seconds_bucket{instance="r", le="+Inf"}'
        values: 0+100x40
    alert_rule_test:
      - alertname: RelayCommitsSlow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {instance: r, severity: ticket}
            exp_annotations:
              summary: One commit in a hundred at r takes longer than 250 ms
              runbook: docs/operators/runbook.md#relaycommitsslow
  - interval: 1m
    input_series:
      - series: 'relay_event_loop_delay_seconds_sum{instance="r"}'
        values: 0+300x40
      - series: 'relay_event_loop_delay_seconds_count{instance="r"}'
        values: 0+3000x40
    alert_rule_test:
      - alertname: RelayBusy
        eval_time: 40m
        exp_alerts:
          - exp_labels: {instance: r, severity: ticket}
            exp_annotations:
              summary: The relay at r has more to do than processors to do it
              runbook: docs/operators/runbook.md#relaybusy
  - interval: 1m
    input_series:
      - series: 'relay_store_bytes{instance="r", part="wal"}'
        values: 900000000x60
    alert_rule_test:
      - alertname: RelayLogGrows
        eval_time: 50m
        exp_alerts:
          - exp_labels: {instance: r, part: wal, severity: ticket}
            exp_annotations:
              summary: The write-ahead log of the relay at r is not emptied any more
              runbook: docs/operators/runbook.md#relayloggrows
  # Heard last an hour after the beginning, and started anew since.
  - interval: 1h
    input_series:
      - series: 'directory_feed_last_ok_timestamp_seconds{instance="r"}'
        values: 0 3600x10 0x30
    alert_rule_test:
      - alertname: RelayFeedSilent
        eval_time: 24h
        exp_alerts: []
      - alertname: RelayFeedSilent
        eval_time: 30h
        exp_alerts:
          - exp_labels: {instance: r, severity: ticket}
            exp_annotations:
              summary: The directory at r has not heard of deleted accounts for a day
              runbook: docs/operators/runbook.md#relayfeedsilent
  - interval: 1m
    input_series:
      - series: 'relay_internal_errors_total{instance="r", where="purge"}'
        values: 0 0 1x10
      - series: 'relay_internal_errors_total{instance="r", where="feed"}'
        values: 0 0 1x10
    alert_rule_test:
      - alertname: RelayInternalErrors
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: r, where: purge, severity: ticket}
            exp_annotations:
              summary: Something failed inside the relay at r, purge
              runbook: docs/operators/runbook.md#relayinternalerrors
  # A healthy relay: restarted once, some clients turned away for a moment, some hellos late.
  - interval: 1m
    input_series:
      - series: 'relay_connections{instance="r", state="auth"}'
        values: 3x40 0 3x49
      - series: 'relay_frames_out_total{instance="r", t="challenge"}'
        values: 0+1x90
      - series: 'up{job="messaging-relay", instance="r"}'
        values: 1x90
      - series: 'relay_ready{instance="r"}'
        values: 1x90
      - series: 'relay_unready{instance="r", why="store_failing"}'
        values: 0x90
      - series: 'relay_unready{instance="r", why="store_closed"}'
        values: 0x90
      - series: 'relay_store_failing{instance="r"}'
        values: 0x90
      - series: 'process_start_time_seconds{job="messaging-relay", instance="r"}'
        values: 1x40 3000x50
      - series: 'relay_queue_full_total{instance="r"}'
        values: 0x90
      - series: 'relay_seen_full_total{instance="r"}'
        values: 0x90
      - series: 'relay_connections_refused_total{instance="r", reason="full"}'
        values: 0x40 5x50
      - series: 'relay_auth_failures_total{instance="r", code="expired"}'
        values: 0+1x90
      - series: 'relay_rate_limited_total{instance="r"}'
        values: 0+5x90
      - series: 'relay_slow_terminations_total{instance="r", reason="budget"}'
        values: 0x90
      - series: 'relay_slow_terminations_total{instance="r", reason="socket"}'
        values: 0+1x90
      - series: 'relay_commit_seconds_bucket{instance="r", le="0.005"}'
        values: 0+995x90
      - series: 'relay_commit_seconds_bucket{instance="r", le="0.25"}'
        values: 0+1000x90
      - series: 'relay_commit_seconds_bucket{instance="r", le="+Inf"}'
        values: 0+1000x90
      - series: 'relay_event_loop_delay_seconds_sum{instance="r"}'
        values: 0+1x90
      - series: 'relay_event_loop_delay_seconds_count{instance="r"}'
        values: 0+3000x90
      - series: 'relay_store_bytes{instance="r", part="wal"}'
        values: 16000000x90
      - series: 'directory_feed_last_ok_timestamp_seconds{instance="r"}'
        values: 60x90
      - series: 'relay_internal_errors_total{instance="r", where="purge"}'
        values: 0x90
    alert_rule_test:
      - {alertname: RelayDown, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayNotReady, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayStoreFailing, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayRestarts, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayQueueFull, eval_time: 60m, exp_alerts: []}
      - {alertname: RelaySeenFull, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayTurnsAway, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayNobodyStays, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayAuthFailures, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayRateLimits, eval_time: 60m, exp_alerts: []}
      - {alertname: RelaySlowClients, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayCommitsSlow, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayBusy, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayLogGrows, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayFeedSilent, eval_time: 60m, exp_alerts: []}
      - {alertname: RelayInternalErrors, eval_time: 60m, exp_alerts: []}
  # A failover after an hour: b reads the feed from then on.
  - interval: 1h
    input_series:
      - series: 'directory_feed_last_ok_timestamp_seconds{instance="a", job="j"}'
        values: 0 3600x40
      - series: 'directory_feed_last_ok_timestamp_seconds{instance="b", job="j"}'
        values: 0+3600x40
    alert_rule_test:
      - {alertname: RelayFeedSilent, eval_time: 30h, exp_alerts: []}
  - interval: 1m
    input_series:
      - series: 'issuer_ready{instance="i"}'
        values: 1x10 0x20
      - series: 'issuer_feed_read_timestamp_seconds{instance="i"}'
        values: 0+60x10 600x20
    alert_rule_test:
      - {alertname: IssuerNotReady, eval_time: 12m, exp_alerts: []}
      - {alertname: IssuerFeedUnread, eval_time: 12m, exp_alerts: []}
      - alertname: IssuerNotReady
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: i, severity: page}
            exp_annotations:
              summary: The issuer at i is down or not ready
              runbook: docs/operators/runbook.md#issuernotready
      - alertname: IssuerFeedUnread
        eval_time: 25m
        exp_alerts:
          - exp_labels: {instance: i, severity: page}
            exp_annotations:
              summary: No directory reads deletions and suspensions from the issuer at i
              runbook: docs/operators/runbook.md#issuerfeedunread

  - name: an auditor
    interval: 1m
    input_series:
      - series: 'node_systemd_unit_state{name="messaging-audit.service", state="failed", instance="a"}'
        values: 0x30 1x40
      - series: 'audit_completed_timestamp_seconds{instance="a"}'
        values: 0+60x30 1800x40
      - series: 'audit_gaps_total{instance="a"}'
        values: 0x30 1x40
    alert_rule_test:
      - {alertname: AuditorStopped, eval_time: 30m, exp_alerts: []}
      - alertname: AuditorStopped
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: a, severity: page}
            exp_annotations:
              summary: The auditor at a found misbehavior, or is not running
              runbook: docs/operators/runbook.md#auditorstopped
      - {alertname: AuditorBehind, eval_time: 30m, exp_alerts: []}
      - alertname: AuditorBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: a, severity: page}
            exp_annotations:
              summary: The auditor at a cannot complete a check
              runbook: docs/operators/runbook.md#auditorbehind
      - {alertname: AuditorSkippedEpochs, eval_time: 30m, exp_alerts: []}
      - alertname: AuditorSkippedEpochs
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: a, severity: page}
            exp_annotations:
              summary: The directory did not show some epochs to the auditor at a
              runbook: docs/operators/runbook.md#auditorskippedepochs
