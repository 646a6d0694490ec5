# Keeps two CoreDNS replicas without changing its Deployment manifest. It needs the metrics server, CPU requests on the
# CoreDNS pods, and no other autoscaler. See ../README.md. Deleting it leaves the number of replicas unchanged.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - horizontalpodautoscaler.yaml
