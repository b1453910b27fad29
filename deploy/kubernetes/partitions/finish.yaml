# The last step. This Job is complete if the backup or the restore is, however the pods of the shares have ended.
apiVersion: batch/v1
kind: Job
metadata:
  name: weaviate-finish
spec:
  backoffLimit: 3
  # 20 hours for the shares, and 20 for this step.
  activeDeadlineSeconds: 144000
  # 4, 137, 143 and 255 (a reboot of the node): interrupted. The next pod continues. All other codes are final; 5 usually means that shares are missing.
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
          values: [4, 137, 143, 255]
  template:
    spec:
      serviceAccountName: weaviate-finish
      initContainers:
        # A Job gets its first condition when it succeeds or fails.
        - name: wait
          image: registry.k8s.io/kubectl:v1.34.3
          command: ["kubectl", "wait", "job/weaviate-shares", "--for=jsonpath={.status.conditions[0].type}", "--timeout=40h"]
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: ["ALL"]
          # A namespace with a quota refuses a container without these.
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
            limits:
              memory: 128Mi
      containers:
        - name: elysiactl
          args: ["jobs", "finish", "--run-id", "$(RUN_ID)", "--checkpoint", "$(ELYSIACTL_OUTPUT)/.checkpoints"]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: weaviate-finish
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: weaviate-finish
rules:
  - apiGroups: ["batch"]
    resources: ["jobs"]
    resourceNames: ["weaviate-shares"]
    verbs: ["get", "list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: weaviate-finish
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: weaviate-finish
subjects:
  - kind: ServiceAccount
    name: weaviate-finish
