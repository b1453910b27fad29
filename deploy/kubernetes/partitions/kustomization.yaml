# One large collection in shares, and the last step that gives the verdict. Needs Kubernetes 1.33.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - shares.yaml
  - finish.yaml
patches:
  - path: pod.yaml
    target:
      kind: Job
configMapGenerator:
  - name: weaviate-partitions
    literals:
      # Each backup needs a new id. The same id continues an unfinished one.
      - RUN_ID=article-2026-02-01
      - COLLECTION=Article
      - ELYSIACTL_OUTPUT=s3://my-bucket/weaviate
      - AWS_REGION=eu-central-1
      - WEAVIATE_URL=http://weaviate.default.svc:80
      - WEAVIATE_GRPC_URL=http://weaviate-grpc.default.svc:50051
images:
  # The image that deploy/container builds, in your registry.
  - name: elysiactl
    newName: registry.example.com/elysiactl
    newTag: 0.3.0
