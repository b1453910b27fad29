# Restores one archive in shares, with the two Jobs of ../partitions.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../partitions
patches:
  - path: shares.yaml
  - path: finish.yaml
configMapGenerator:
  - name: weaviate-partitions
    behavior: merge
    literals:
      - ARCHIVE=s3://my-bucket/weaviate/Article_full_20260201_023000
      # The new collection.
      - COLLECTION=Restored
