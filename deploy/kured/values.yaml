# The same flags for kured's Helm chart (5.x and 6.x). The chart omits lock-ttl and lock-release-delay when they are 0,
# which is their default. Apply the RBAC separately: kubectl apply --server-side -f rbac.yaml
configuration:
  prometheusUrl: http://maint.maint.svc/kured/$(KURED_NODE_ID)
  # Only together with that URL: otherwise nothing drains a node. It needs kured 1.14.
  drainPodSelector: maint.dev/drained-by-kured
  period: 10s
  drainTimeout: 15m
  forceReboot: false
  lockTtl: 0
  lockReleaseDelay: 0
  concurrency: 1
  annotateNodes: true
  preferNoScheduleTaint: weave.works/kured-node-reboot
  rebootDays: [sun, mon, tue, wed, thu, fri, sat]
  startTime: "0:00"
  endTime: "23:59:59"
  timeZone: UTC
