apiVersion: batch/v1
kind: Job
metadata:
  name: weaviate-shares
spec:
  completionMode: Indexed
  # The same number as in --partition.
  completions: 8
  parallelism: 2
  backoffLimitPerIndex: 3
  # 20 hours. Without a deadline, the last step would wait forever for a pod that stays pending.
  activeDeadlineSeconds: 72000
  # 4, 5, 137, 143 and 255 (a reboot of the node): interrupted, or the server was unreachable. The next pod continues. All other codes are final for the share.
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
      - action: FailIndex
        onExitCodes:
          containerName: elysiactl
          operator: NotIn
          values: [4, 5, 137, 143, 255]
  template:
    spec:
      automountServiceAccountToken: false
      containers:
        - name: elysiactl
          args: ["col", "backup", "$(COLLECTION)", "--activate-tenants", "--verify", "--partition", "$(JOB_COMPLETION_INDEX)/8", "--run-id", "$(RUN_ID)", "--checkpoint", "$(ELYSIACTL_OUTPUT)/.checkpoints"]
