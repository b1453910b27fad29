# What the pods of both Jobs have in common.
apiVersion: batch/v1
kind: Job
metadata:
  name: any
spec:
  template:
    spec:
      restartPolicy: Never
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
          env:
            - name: ELYSIACTL_API_KEY_FILE
              value: /run/secrets/weaviate/key
          envFrom:
            - configMapRef:
                name: weaviate-partitions
            # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Not needed if the pod has a role.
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
            secretName: weaviate-backup-key
            defaultMode: 0440
