apiVersion: batch/v1
kind: Job
metadata:
  name: weaviate-shares
spec:
  template:
    spec:
      containers:
        - name: elysiactl
          # With the run id of a backup, the last step would report that backup's success. The prefix keeps them apart.
          args: ["col", "restore", "$(ARCHIVE)", "--name", "$(COLLECTION)", "--verify", "--partition", "$(JOB_COMPLETION_INDEX)/8", "--run-id", "restore-$(RUN_ID)", "--checkpoint", "$(ELYSIACTL_OUTPUT)/.checkpoints"]
