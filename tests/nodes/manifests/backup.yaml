# A Job on worker2 that matches kured's blocking selector, and finishes when /done exists.
apiVersion: batch/v1
kind: Job
metadata: {name: backup, namespace: shop}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {reboot: never}
    spec:
      nodeSelector: {kubernetes.io/hostname: worker2}
      restartPolicy: Never
      containers:
        - name: backup
          image: nodes.test/busybox:1
          command: [sh, -c, "until [ -e /done ]; do sleep 1; done"]
