# Alerts for a relay that runs with --metrics, scraped as the job `messaging-relay`. docs/operators/runbook.md says of each what it means
# and what to do. `promtool check rules` reads this file, `promtool test rules alerts_test.yml` tries it.
# Every alert that pages also needs a scenario with real programs, in crates/lab/tests/servers/test_alerts.py.
#
# page: somebody should get up. ticket: somebody should look this week.
groups:
  - name: messaging-relay
    rules:
      - alert: RelayDown
        expr: up{job="messaging-relay"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The relay at {{ $labels.instance }} does not answer
          runbook: docs/operators/runbook.md#relaydown

      - alert: RelayNotReady
        expr: relay_unready{why!="store_failing", why!="standby"} == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The relay at {{ $labels.instance }} cannot serve, {{ $labels.why }}
          runbook: docs/operators/runbook.md#relaynotready

      # With several shards, give each target a `shard` label.
      - alert: RelayLeaseFree
        expr: min by (job, shard) (relay_unready{why="standby"}) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No relay holds the lease on PostgreSQL
          runbook: docs/operators/runbook.md#relayleasefree

      - alert: RelayLeaseFlaps
        expr: changes(relay_unready{why="standby"}[30m]) > 4
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} keeps losing its lease on PostgreSQL
          runbook: docs/operators/runbook.md#relayleaseflaps

      # With one damaged table, mail fails again and again while the relay's test write succeeds.
      - alert: RelayStoreFailing
        expr: >-
          relay_store_failing == 1
          or increase(relay_store_errors_total[2m]) > 0
          and increase(relay_store_errors_total[2m] offset 2m) > 0
          and increase(relay_store_errors_total[2m] offset 4m) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: The relay at {{ $labels.instance }} cannot write its database
          runbook: docs/operators/runbook.md#relaystorefailing

      - alert: RelayRestarts
        expr: changes(process_start_time_seconds{job="messaging-relay"}[30m]) >= 3
        labels: {severity: page}
        annotations:
          summary: The relay at {{ $labels.instance }} was started {{ $value }} times within half an hour
          runbook: docs/operators/runbook.md#relayrestarts

      - alert: RelayLimitNear
        expr: relay_limit_used / relay_limit >= 0.8
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} has used over 80 % of {{ $labels.limit }}
          runbook: docs/operators/runbook.md#relaylimitnear

      # All mail waits then. RelaySeenFull also fires for a single sender.
      - alert: RelayFull
        expr: relay_limit_used{limit="seen-rows"} / relay_limit >= 0.99
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The table of ids of the relay at {{ $labels.instance }} is full
          runbook: docs/operators/runbook.md#relayfull

      # The counter also grows when one absent device's queue is full, which only raises RelayLimitNear. An envelope has under 1 MiB.
      - alert: RelayQueueFull
        expr: >-
          increase(relay_queue_full_total[10m]) > 0
          and ignoring (limit) (
            relay_limit_used{limit="queue-rows"} / relay_limit >= 0.99
            or relay_limit - relay_limit_used{limit="queue-bytes"} < 1024 * 1024
          )
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The relay at {{ $labels.instance }} refuses envelopes for a full queue
          runbook: docs/operators/runbook.md#relayqueuefull

      - alert: RelayFilesFailing
        expr: increase(relay_file_errors_total{reason="storage"}[10m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} cannot use its store for files
          runbook: docs/operators/runbook.md#relayfilesfailing

      - alert: RelayFilesNearlyFull
        expr: increase(relay_file_warnings_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: Files at {{ $labels.instance }} need over 80 % of the limit {{ $labels.cap }}
          runbook: docs/operators/runbook.md#relayfilesnearlyfull

      - alert: RelaySeenFull
        expr: increase(relay_seen_full_total[10m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} refuses envelopes because it remembers too many ids
          runbook: docs/operators/runbook.md#relayseenfull

      - alert: RelayTurnsAway
        expr: sum by (instance, reason) (increase(relay_connections_refused_total[5m])) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: The relay at {{ $labels.instance }} turns connections away, {{ $labels.reason }}
          runbook: docs/operators/runbook.md#relayturnsaway

      # An auditor connects without signing in, so its requests are subtracted.
      - alert: RelayNobodyStays
        expr: >-
          sum by (instance) (relay_connections{state="auth"}) == 0
          and (sum by (instance) (
            increase(relay_frames_out_total{t="challenge"}[15m])
            or -increase(relay_frames_in_total{t=~"dir.sth|dir.heads|dir.changes"}[15m])
          ) > 5 or sum by (instance) (increase(relay_auth_failures_total[15m])) > 5)
          unless sum by (instance) (increase(relay_frames_out_total{t="welcome"}[5m])) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: Clients reach the relay at {{ $labels.instance }}, and none of them gets in
          runbook: docs/operators/runbook.md#relaynobodystays

      - alert: RelayAuthFailures
        expr: sum by (instance, code) (rate(relay_auth_failures_total[10m])) > 0.2
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} refuses one hello after another, {{ $labels.code }}
          runbook: docs/operators/runbook.md#relayauthfailures

      - alert: RelayRateLimits
        expr: rate(relay_rate_limited_total[10m]) > 5
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Machines send more than their share to the relay at {{ $labels.instance }}
          runbook: docs/operators/runbook.md#relayratelimits

      - alert: RelaySlowClients
        expr: increase(relay_slow_terminations_total{reason="budget"}[10m]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} drops connections to stay within its memory
          runbook: docs/operators/runbook.md#relayslowclients

      - alert: RelayCommitsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(relay_commit_seconds_bucket[10m]))) > 0.25
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: One commit in a hundred at {{ $labels.instance }} takes longer than 250 ms
          runbook: docs/operators/runbook.md#relaycommitsslow

      - alert: RelayBusy
        expr: rate(relay_event_loop_delay_seconds_sum[10m]) / rate(relay_event_loop_delay_seconds_count[10m]) > 0.05
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The relay at {{ $labels.instance }} has more to do than processors to do it
          runbook: docs/operators/runbook.md#relaybusy

      - alert: RelayLogGrows
        expr: relay_store_bytes{part="wal"} > 512 * 1024 * 1024
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: The write-ahead log of the relay at {{ $labels.instance }} is not emptied any more
          runbook: docs/operators/runbook.md#relayloggrows

      # The metric begins at 0 with each start, and only a relay that follows the feed has it. Any relay of the job counts,
      # because the one that read it last may have gone on standby.
      - alert: RelayFeedSilent
        expr: time() - max_over_time(directory_feed_last_ok_timestamp_seconds[1d]) > 24 * 60 * 60 unless on (job) time() - max_over_time(directory_feed_last_ok_timestamp_seconds[1d]) <= 24 * 60 * 60
        for: 2h
        labels: {severity: ticket}
        annotations:
          summary: The directory at {{ $labels.instance }} has not heard of deleted accounts for a day
          runbook: docs/operators/runbook.md#relayfeedsilent

      - alert: RelayInternalErrors
        expr: sum by (instance, where) (increase(relay_internal_errors_total{where!="probe", where!="feed", where!="wake", where!="directory.keys"}[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: Something failed inside the relay at {{ $labels.instance }}, {{ $labels.where }}
          runbook: docs/operators/runbook.md#relayinternalerrors

  - name: messaging-issuer
    rules:
      - alert: IssuerNotReady
        expr: issuer_ready == 0 or up{job="messaging-issuer"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The issuer at {{ $labels.instance }} is down or not ready
          runbook: docs/operators/runbook.md#issuernotready

      - alert: IssuerFeedUnread
        expr: time() - issuer_feed_read_timestamp_seconds > 300
        for: 5m
        labels: {severity: page}
        annotations:
          summary: No directory reads deletions and suspensions from the issuer at {{ $labels.instance }}
          runbook: docs/operators/runbook.md#issuerfeedunread

  # From the node exporter on the auditor's host: see docs/operators/audit.md.
  - name: messaging-audit
    rules:
      # systemd removes the metrics file with the unit. Under another job name, the missing series is only noticed for a day.
      - alert: AuditorStopped
        expr: >-
          group by (instance) (
            audit_stopped == 1
            or node_systemd_unit_state{name="messaging-audit.service", state=~"failed|activating"} == 1
            or (up{job="messaging-audit"} or last_over_time(audit_completed_timestamp_seconds[1d]))
            unless on (instance) audit_completed_timestamp_seconds
          )
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The auditor at {{ $labels.instance }} found misbehavior, or is not running
          runbook: docs/operators/runbook.md#auditorstopped

      # The range bridges restarts, which would otherwise reset the 20 minutes.
      - alert: AuditorBehind
        expr: time() - max_over_time(audit_completed_timestamp_seconds[5m]) > 600
        for: 20m
        labels: {severity: page}
        annotations:
          summary: The auditor at {{ $labels.instance }} cannot complete a check
          runbook: docs/operators/runbook.md#auditorbehind

      # An older auditor has only the counter.
      - alert: AuditorSkippedEpochs
        expr: (audit_unacknowledged_gaps or audit_gaps_total) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: The directory did not show some epochs to the auditor at {{ $labels.instance }}
          runbook: docs/operators/runbook.md#auditorskippedepochs
