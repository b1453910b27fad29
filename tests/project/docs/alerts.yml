# promtool test rules tests/project/docs/alerts.yml
rule_files:
  - ../../../deploy/prometheus/alerts.yml
evaluation_interval: 5m
tests:
  - name: a fresh backup of staging does not hide an old one of production
    interval: 5m
    input_series:
      - series: elysiactl_last_success_timestamp_seconds{file="production",kind="backup",collection="Article"}
        values: 0x330
      - series: elysiactl_last_success_timestamp_seconds{file="staging",kind="backup",collection="Article"}
        values: 0+300x330
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25h
        exp_samples: []
      - expr: count by (alertname, file) (ALERTS{alertstate="firing"})
        eval_time: 27h
        exp_samples:
          - { labels: '{alertname="WeaviateBackupTooOld",file="production"}', value: 1 }

  - name: a collection that never succeeded has an alert, although another one succeeds
    interval: 5m
    input_series:
      - series: elysiactl_first_attempt_timestamp_seconds{file="nightly",kind="backup",collection="Refused"}
        values: 0x330
      - series: elysiactl_first_attempt_timestamp_seconds{file="nightly",kind="backup",collection="Article"}
        values: 0x330
      - series: elysiactl_last_success_timestamp_seconds{file="nightly",kind="backup",collection="Article"}
        values: 0+300x330
    promql_expr_test:
      - expr: count by (alertname, collection) (ALERTS{alertstate="firing"})
        eval_time: 27h
        exp_samples:
          - { labels: '{alertname="WeaviateBackupNeverSucceeded",collection="Refused"}', value: 1 }

  - name: missing metrics, rejected objects and lasting retries have alerts
    interval: 1m
    input_series:
      - series: elysiactl_rejects_total{kind="restore",collection="Article"}
        values: 2x90
      - series: elysiactl_rejects_total{kind="restore",collection="Author"}
        values: 0x90
      - series: elysiactl_retries_total{kind="restore",collection="Author",reason="timeout"}
        values: 0+1x90
    promql_expr_test:
      - expr: count by (alertname, collection) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="WeaviateBackupNotMonitored"}', value: 1 }
          - { labels: '{alertname="WeaviateObjectsRejected",collection="Article"}', value: 1 }
          - { labels: '{alertname="WeaviateRetries",collection="Author"}', value: 1 }

  - name: a drill may be a week old
    interval: 5m
    input_series:
      - series: elysiactl_last_success_timestamp_seconds{file="weekly",kind="drill",collection="Article"}
        values: 0x2400
    promql_expr_test:
      - expr: ALERTS{alertname="WeaviateDrillTooOld"}
        eval_time: 7d12h
        exp_samples: []
      - expr: count by (collection) (ALERTS{alertname="WeaviateDrillTooOld",alertstate="firing"})
        eval_time: 8d1h
        exp_samples:
          - { labels: '{collection="Article"}', value: 1 }

  - name: a collection whose drill never passed has an alert, although another one passes
    interval: 5m
    input_series:
      - series: elysiactl_first_attempt_timestamp_seconds{file="nightly",kind="backup",collection="Failing"}
        values: 0x2400
      - series: elysiactl_first_attempt_timestamp_seconds{file="nightly",kind="backup",collection="Article"}
        values: 0x2400
      - series: elysiactl_last_success_timestamp_seconds{file="weekly",kind="drill",collection="Article"}
        values: 0+300x2400
    promql_expr_test:
      - expr: ALERTS{alertname="WeaviateDrillNeverPassed"}
        eval_time: 7d12h
        exp_samples: []
      - expr: count by (collection) (ALERTS{alertname="WeaviateDrillNeverPassed",alertstate="firing"})
        eval_time: 8d1h
        exp_samples:
          - { labels: '{collection="Failing"}', value: 1 }
