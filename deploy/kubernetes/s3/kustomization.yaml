# Archives and checkpoints in a bucket. The pod needs no persistent volume.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
configMapGenerator:
  - name: weaviate-backup
    behavior: replace
    files:
      - config.toml
patches:
  - path: bucket.yaml
  - patch: |
      $patch: delete
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: weaviate-backup
