# A weekly drill of the archives in a bucket, on a second server.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - cronjob.yaml
images:
  # The image that deploy/container builds, in your registry.
  - name: elysiactl
    newName: registry.example.com/elysiactl
    newTag: 0.3.0
