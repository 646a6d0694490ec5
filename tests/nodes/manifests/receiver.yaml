# A DNS name for the receiver of notifications.
apiVersion: v1
kind: Service
metadata: {name: receiver, namespace: default}
spec:
  ports: [{port: 8443}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: receiver
  namespace: default
  labels: {kubernetes.io/service-name: receiver}
addressType: IPv4
ports: [{name: "", port: 8443}]
endpoints: [{addresses: [10.88.0.254]}]
