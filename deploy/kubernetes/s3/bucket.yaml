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
              # The retention of the profile holds only for its own `output`.
              args: ["col", "backup", "--keep-last", "7", "--checkpoint", "$(ELYSIACTL_OUTPUT)/.checkpoints"]
              env:
                - name: ELYSIACTL_OUTPUT
                  value: s3://my-bucket/weaviate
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
