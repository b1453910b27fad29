# For encrypted archives with a checkpoint: gives the pods of the backups the key that encrypts their progress.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: CronJob
      name: weaviate-backup
    patch: |
      apiVersion: batch/v1
      kind: CronJob
      metadata: { name: any }
      spec:
        jobTemplate:
          spec:
            template:
              spec:
                containers:
                  - name: elysiactl
                    env: [{ name: ELYSIACTL_INDEX_KEY, value: /run/secrets/index/key }]
                    volumeMounts: [{ name: index-key, mountPath: /run/secrets/index, readOnly: true }]
                volumes: [{ name: index-key, secret: { secretName: weaviate-backup-index-key, defaultMode: 0440 } }]
  - target:
      kind: Job
      name: weaviate-(shares|finish)
    patch: |
      apiVersion: batch/v1
      kind: Job
      metadata: { name: any }
      spec:
        template:
          spec:
            containers:
              - name: elysiactl
                env: [{ name: ELYSIACTL_INDEX_KEY, value: /run/secrets/index/key }]
                volumeMounts: [{ name: index-key, mountPath: /run/secrets/index, readOnly: true }]
            volumes: [{ name: index-key, secret: { secretName: weaviate-backup-index-key, defaultMode: 0440 } }]
