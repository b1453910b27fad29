# Alert rules for Prometheus. Adapt the times to your schedule.
# No rule for backups aggregates over machines or metrics files, so a backup of staging cannot hide that of production.
groups:
  - name: elysiactl
    rules:
      - alert: WeaviateBackupTooOld
        expr: time() - elysiactl_last_success_timestamp_seconds{kind="backup"} > 26 * 3600
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "No complete backup of {{ $labels.collection }} for {{ $value | humanizeDuration }}"
          description: "Run `elysiactl jobs ls` with the --state-dir or --checkpoint of the backups (with systemd: --state-dir /var/lib/elysiactl/state), and read the output of the last attempt."

      - alert: WeaviateBackupNeverSucceeded
        expr: |
          time() - elysiactl_first_attempt_timestamp_seconds{kind="backup"} > 26 * 3600
            unless elysiactl_last_success_timestamp_seconds
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "No backup of {{ $labels.collection }} has ever been complete"
          description: "Run `elysiactl jobs ls` with the --state-dir or --checkpoint of the backups (with systemd: --state-dir /var/lib/elysiactl/state), and read the output of the last attempt."

      # With several servers, repeat this rule for each metrics file: {kind="backup", file="production"}.
      - alert: WeaviateBackupNotMonitored
        expr: absent(elysiactl_last_success_timestamp_seconds{kind="backup"})
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "There are no metrics about backups of Weaviate"
          description: "Check --metrics-file, and the textfile collector of node_exporter."

      - alert: WeaviateDrillTooOld
        expr: time() - elysiactl_last_success_timestamp_seconds{kind="drill"} > 8 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "No drill of {{ $labels.collection }} has passed for {{ $value | humanizeDuration }}"
          description: "Read the output of the last `elysiactl backups drill`."

      # A drill may fail before it has any metrics, so this rule starts from the backups. Remove it if you run no drills.
      # With several servers, repeat it for each pair of metrics files: {kind="drill", file="production-drill"}.
      - alert: WeaviateDrillNeverPassed
        expr: |
          time() - elysiactl_first_attempt_timestamp_seconds{kind="backup"} > 8 * 86400
            unless on (collection) elysiactl_last_success_timestamp_seconds{kind="drill"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "No drill of {{ $labels.collection }} has ever passed"
          description: "Read the output of the last `elysiactl backups drill`, and check that it has --metrics-file."

      - alert: WeaviateStandbyBehind
        expr: time() - elysiactl_standby_synced_timestamp_seconds > 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The standby {{ $labels.collection }} is {{ $value | humanizeDuration }} behind its source"
          description: "Run `elysiactl jobs ls` with the --state-dir of the syncs, and read the output of the last attempt."

      - alert: WeaviateObjectsRejected
        expr: elysiactl_rejects_total > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} objects were rejected by the last {{ $labels.kind }} of {{ $labels.collection }}"
          description: "The file rejects.jsonl of the job has the objects and the reasons."

      - alert: WeaviateRetries
        expr: sum without (reason) (rate(elysiactl_retries_total[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.kind }} of {{ $labels.collection }} has been retrying for 15 minutes"
          description: "Weaviate is overloaded or hard to reach. The job gives up after --retry-for without progress."
