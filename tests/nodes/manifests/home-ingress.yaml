# Under default-deny, this lets clients reach the applications.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: clients, namespace: home}
spec:
  podSelector: {matchExpressions: [{key: home-app, operator: Exists}]}
  ingress: [{ports: [{port: 8080}]}]
