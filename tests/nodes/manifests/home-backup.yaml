# A Job that fails if its pod is evicted, and that ends when /tmp/done exists.
---
apiVersion: v1
kind: Namespace
metadata: {name: backups}
---
apiVersion: batch/v1
kind: Job
metadata: {name: backup, namespace: backups}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: dump
          image: nodes.test/busybox:1
          command: [sh, -c, "trap 'exit 1' TERM; until [ -e /tmp/done ]; do sleep 1; done"]
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      volumes:
        - {name: tmp, emptyDir: {}}
