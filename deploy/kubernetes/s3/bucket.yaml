apiVersion: batch/v1
kind: CronJob
metadata:
  name: weaviate-backup
spec:
  jobTemplate:
    spec:
      template:
        spec:
          containers:
            - name: elysiactl
              env:
                # The same address as the `output` of config.toml. A backup warns if they differ.
                - name: ELYSIACTL_OUTPUT
                  value: s3://my-bucket/weaviate
                # As a variable, the checkpoint also holds for a Job with other arguments, such as `status`.
                # An encrypted backup uses it only with the component `index-key`.
                - name: ELYSIACTL_CHECKPOINT
                  value: $(ELYSIACTL_OUTPUT)/.checkpoints
                - name: AWS_REGION
                  value: eu-central-1
              # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Not needed if the pod has a role.
              envFrom:
                - secretRef:
                    name: weaviate-backup-bucket
                    optional: true
          volumes:
            - name: data
              persistentVolumeClaim: null
              emptyDir: {}
