apiVersion: batch/v1
kind: CronJob
metadata:
  name: weaviate-backup
spec:
  schedule: "30 2 * * *"
  concurrencyPolicy: Forbid
  # A start that was missed is made up for within three hours.
  startingDeadlineSeconds: 10800
  jobTemplate:
    spec:
      # 20 hours. Without a deadline, one pod that stays pending would block all later nights.
      activeDeadlineSeconds: 72000
      backoffLimit: 3
      # 4, 5, 137, 143 and 255 (a reboot of the node): interrupted, or the server was unreachable. The next pod continues. All other codes are final.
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
            # Otherwise each mount makes the job folders writable for the group, and `jobs resume` distrusts them.
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: elysiactl
              image: elysiactl
              # `kubectl describe pod` then shows the error and its hint.
              terminationMessagePolicy: FallbackToLogsOnError
              args: ["col", "backup"]
              env:
                - name: WEAVIATE_URL
                  value: http://weaviate.default.svc:80
                - name: WEAVIATE_GRPC_URL
                  value: http://weaviate-grpc.default.svc:50051
                - name: ELYSIACTL_API_KEY_FILE
                  value: /run/secrets/weaviate/key
                - name: ELYSIACTL_STATE_DIR
                  value: /data/state
                - name: XDG_CONFIG_HOME
                  value: /etc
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
                - name: profile
                  mountPath: /etc/elysiactl
                  readOnly: true
                - name: data
                  mountPath: /data
                - name: key
                  mountPath: /run/secrets/weaviate
                  readOnly: true
          volumes:
            - name: profile
              configMap:
                name: weaviate-backup
            - name: data
              persistentVolumeClaim:
                claimName: weaviate-backup
            - name: key
              secret:
                secretName: weaviate-backup-key
                defaultMode: 0440
