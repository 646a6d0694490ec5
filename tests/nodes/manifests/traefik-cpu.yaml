# Without a request, Traefik gets no processor time while a drain starts Longhorn's pods on the cores that all nodes share.
apiVersion: helm.cattle.io/v1
kind: HelmChartConfig
metadata: {name: traefik, namespace: kube-system}
spec:
  valuesContent: "resources: {requests: {cpu: 500m}}"
