# kured's manifest has its flags in `command`. These follow them, and the last occurrence of a flag wins.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kured
spec:
  template:
    spec:
      containers:
        - name: kured
          args:
            # kured queries this URL before every reboot. The kubelet substitutes the node name.
            - --prometheus-url=http://maint.maint.svc/kured/$(KURED_NODE_ID)
            # No pod has this label, so kured leaves the drain to maint, and pods can stay for a reboot. It needs kured 1.14.
            # Never set it without the URL above: kured would reboot nodes that nothing has drained.
            - --drain-pod-selector=maint.dev/drained-by-kured
            # The query interval, and so the longest delay before kured sees a grant.
            - --period=10s
            # Without a timeout, kured can drain and hold its lock indefinitely.
            - --drain-timeout=15m
            - --force-reboot=false
            # An expired lock would let the next node start while this one is half drained.
            - --lock-ttl=0
            # maint delays the next node until the cluster is healthy.
            - --lock-release-delay=0
            - --concurrency=1
            - --annotate-nodes=true
            - --prefer-no-schedule-taint=weave.works/kured-node-reboot
            # Always open: maint enforces the window.
            - --reboot-days=sun,mon,tue,wed,thu,fri,sat
            - --start-time=0:00
            - --end-time=23:59:59
            - --time-zone=UTC
