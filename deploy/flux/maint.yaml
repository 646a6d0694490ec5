# maint with Flux. Set the URL of your copy of this repository, and your image.
# This has not run with Flux's helm-controller. See ../../runbooks/guide/platforms.md.
apiVersion: v1
kind: Namespace
metadata:
  name: maint
  annotations:
    # A namespace that is being deleted refuses the uninstall hook. Delete it yourself once the HelmRelease is gone.
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: maint
  namespace: maint
spec:
  url: https://git.example/you/maint
  # The chart must match the image, so name the commit that you built.
  ref:
    commit: COMMIT
  interval: 1h
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata:
  name: maint
  namespace: maint
spec:
  interval: 1h
  chart:
    spec:
      chart: deploy/chart
      reconcileStrategy: Revision
      sourceRef:
        kind: GitRepository
        name: maint
  uninstall:
    # The pre-delete hook waits for a run in flight.
    timeout: 30m
  values:
    image:
      repository: registry.example/maint
    kured:
      enabled: true
    # A Secret with the key slack-url, for example from SOPS.
    existingSecret: maint-notify
    configToml: |
      mode = "observe"

      [[windows]]
      name = "nightly"
      days = ["mon", "tue", "wed", "thu"]
      start = "23:30"
      duration = "5h"
      zone = "Europe/Berlin"

      [[notify.slack]]
      name = "ops"
      url_file = "/etc/maint/secrets/slack-url"
