# Keeps two CoreDNS replicas without changing its Deployment manifest. Read README.md first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - horizontalpodautoscaler.yaml
