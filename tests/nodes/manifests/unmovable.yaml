# Applications that run, but whose replacements fail: by a crash, a missing ConfigMap, and an image that maint cannot try.
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: night, labels: {app: configured}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: crashing, namespace: night, labels: {app: crashing}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: crashing}}
  template:
    metadata: {labels: {app: crashing}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          command:
            - sh
            - -c
            - trap exit TERM; [ $NODE = worker1 ] || { sleep 12; echo "no license for $NODE"; exit 1; }; sleep 9999 & wait
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: configured, namespace: night, labels: {app: configured}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: configured}}
  template:
    metadata: {labels: {app: configured}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          envFrom: [{configMapRef: {name: settings}}]
          command: [sh, -c, "trap exit TERM; sleep 9999 & wait"]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: private, namespace: night, labels: {app: private}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: private}}
  template:
    metadata: {labels: {app: private}}
    spec:
      imagePullSecrets: [{name: registry}]
      containers: [{name: web, image: "apps.test/private:1", command: [sh, -c, "trap exit TERM; sleep 9999 & wait"]}]
