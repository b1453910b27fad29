# For a server without API keys: removes the key and its secret from the pods of any other folder.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: CronJob
      name: weaviate-(backup|drill)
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
                    env: [{ name: ELYSIACTL_API_KEY_FILE, $patch: delete }]
                    volumeMounts: [{ mountPath: /run/secrets/weaviate, $patch: delete }]
                volumes: [{ name: key, $patch: delete }]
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
                env: [{ name: ELYSIACTL_API_KEY_FILE, $patch: delete }]
                volumeMounts: [{ mountPath: /run/secrets/weaviate, $patch: delete }]
            volumes: [{ name: key, $patch: delete }]
