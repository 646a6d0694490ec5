# The workloads of the comparison with plain kured. Each pod needs 10 seconds to become Ready. `trio` and
# `budgeted` have a budget. Without a CPU request, a running pod can miss its probes while the nodes, which share
# their cores, start and stop other pods.
apiVersion: v1
kind: Namespace
metadata: {name: night}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: probe, namespace: night}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: single, namespace: night, labels: {app: single}}
spec:
  replicas: 1
  selector: {matchLabels: {app: single}}
  template:
    metadata: {labels: {app: single}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: single, namespace: night}
spec: {selector: {app: single}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: pair, namespace: night, labels: {app: pair}}
spec:
  replicas: 2
  selector: {matchLabels: {app: pair}}
  template:
    metadata: {labels: {app: pair}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: pair, namespace: night}
spec: {selector: {app: pair}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: trio, namespace: night, labels: {app: trio}}
spec:
  replicas: 3
  selector: {matchLabels: {app: trio}}
  template:
    metadata: {labels: {app: trio}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: trio, namespace: night}
spec: {selector: {app: trio}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: trio, namespace: night}
spec: {minAvailable: 2, selector: {matchLabels: {app: trio}}}
---
# Only a surge can drain this pod.
apiVersion: apps/v1
kind: Deployment
metadata: {name: budgeted, namespace: night, labels: {app: budgeted}}
spec:
  replicas: 1
  selector: {matchLabels: {app: budgeted}}
  template:
    metadata: {labels: {app: budgeted}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: budgeted, namespace: night, labels: {app: budgeted}}
spec: {selector: {app: budgeted}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: budgeted, namespace: night, labels: {app: budgeted}}
spec: {minAvailable: 1, selector: {matchLabels: {app: budgeted}}}
---
# Like `single`, but it keeps serving for 5 seconds after SIGTERM.
apiVersion: apps/v1
kind: Deployment
metadata: {name: graceful, namespace: night, labels: {app: graceful}}
spec:
  replicas: 1
  selector: {matchLabels: {app: graceful}}
  template:
    metadata: {labels: {app: graceful}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap 'sleep 5; exit' TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: graceful, namespace: night}
spec: {selector: {app: graceful}, ports: [{port: 80, targetPort: 8080}]}
---
# The control of `graceful`: the same server and CPU request in pods that no drain moves. Each node probes only its own,
# so the client goes down with its server. It is Ready at once, so that it does not lengthen a node's verification.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: control, namespace: night, labels: {app: control}}
spec:
  selector: {matchLabels: {app: control}}
  template:
    metadata: {labels: {app: control}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; httpd -f -p 8080 -h /etc & wait"]
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: control, namespace: night, labels: {app: control}}
spec: {selector: {app: control}, internalTrafficPolicy: Local, ports: [{port: 80, targetPort: 8080}]}
