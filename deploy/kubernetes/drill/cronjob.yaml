apiVersion: batch/v1
kind: CronJob
metadata:
  name: weaviate-drill
spec:
  schedule: "0 9 * * 0"
  concurrencyPolicy: Forbid
  # A start that was missed is made up for within three hours.
  startingDeadlineSeconds: 10800
  jobTemplate:
    spec:
      # 20 hours. Without a deadline, one pod that stays pending would block all later drills.
      activeDeadlineSeconds: 72000
      backoffLimit: 3
      # 4, 5, 137, 143 and 255 (a reboot of the node): interrupted, or the server was unreachable. The next pod starts over. All other codes are final.
      podFailurePolicy:
        rules:
          - action: Ignore
            onPodConditions:
              - type: DisruptionTarget
                status: "True"
          - action: FailJob
            onExitCodes:
              containerName: elysiactl
              operator: NotIn
              values: [4, 5, 137, 143, 255]
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          # A Service named weaviate-grpc would set WEAVIATE_GRPC_PORT.
          enableServiceLinks: false
          # More than --grace, which is 20 seconds.
          terminationGracePeriodSeconds: 30
          securityContext:
            runAsNonRoot: true
            runAsUser: 12345
            runAsGroup: 12345
            fsGroup: 12345
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: elysiactl
              image: elysiactl
              # `kubectl describe pod` then shows the error and its hint.
              terminationMessagePolicy: FallbackToLogsOnError
              # A pod has no state from earlier ones. --restart deletes the scratch collections that a killed one has left.
              args: ["backups", "drill", "--from", "$(ARCHIVES)", "--replication-factor", "1", "--restart"]
              env:
                # A second server: a drill refuses the one that the archives come from.
                - name: WEAVIATE_URL
                  value: http://weaviate.drill.svc:80
                - name: WEAVIATE_GRPC_URL
                  value: http://weaviate-grpc.drill.svc:50051
                - name: ELYSIACTL_API_KEY_FILE
                  value: /run/secrets/weaviate/key
                - name: ELYSIACTL_STATE_DIR
                  value: /data/state
                - name: ARCHIVES
                  value: s3://my-bucket/weaviate
                - name: AWS_REGION
                  value: eu-central-1
              # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Not needed if the pod has a role.
              envFrom:
                - secretRef:
                    name: weaviate-backup-bucket
                    optional: true
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities:
                  drop: ["ALL"]
              resources:
                requests:
                  cpu: 500m
                  memory: 256Mi
                limits:
                  memory: 512Mi
              volumeMounts:
                - name: data
                  mountPath: /data
                - name: key
                  mountPath: /run/secrets/weaviate
                  readOnly: true
          volumes:
            - name: data
              emptyDir: {}
            - name: key
              secret:
                secretName: weaviate-drill-key
                defaultMode: 0440
