apiVersion: batch/v1
kind: Job
metadata:
  name: weaviate-finish
spec:
  template:
    spec:
      containers:
        - name: elysiactl
          args: ["jobs", "finish", "--run-id", "restore-$(RUN_ID)", "--checkpoint", "$(ELYSIACTL_OUTPUT)/.checkpoints"]
