apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - cronjob.yaml
  - volume.yaml
configMapGenerator:
  - name: weaviate-backup
    files:
      - config.toml
images:
  # The image that deploy/container builds, in your registry.
  - name: elysiactl
    newName: registry.example.com/elysiactl
    newTag: 0.3.0
