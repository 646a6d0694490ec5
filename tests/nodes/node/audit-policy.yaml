# Logs the requests of the service accounts outside kube-system and Longhorn, which are maint's. The night cases count them.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
  - {level: None, userGroups: ["system:serviceaccounts:kube-system", "system:serviceaccounts:longhorn-system"]}
  - {level: Metadata, userGroups: ["system:serviceaccounts"]}
