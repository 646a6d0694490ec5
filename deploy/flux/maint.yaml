# maint with Flux. Copy this file into your cluster's repository, and set the URL, the commit and the values.
# See ../../runbooks/guide/platforms.md for the steps, and for what has been tested.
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
  # Your copy of maint's repository. A private one also needs secretRef.
  url: https://git.example/you/maint
  # The chart must match the image, so name the commit that you built.
  ref:
    commit: COMMIT
  interval: 1h
# With Kyverno, uncomment these exceptions for the pods that reboot a node.
# ---
# apiVersion: kustomize.toolkit.fluxcd.io/v1
# kind: Kustomization
# metadata:
#   name: maint-kyverno
#   namespace: maint
# spec:
#   # For policies of kind ClusterPolicy, use deploy/kyverno.
#   path: deploy/kyverno/validating-policies
#   sourceRef:
#     kind: GitRepository
#     name: maint
#   # Your Kustomization that installs Kyverno. It must not be the one that applies this file.
#   dependsOn:
#     - name: kyverno
#       namespace: flux-system
#   prune: true
#   interval: 1h
#   retryInterval: 1m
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
  # By default, Flux does not retry a failure. These two keys need Flux 2.7 or later.
  install:
    strategy:
      name: RetryOnFailure
  upgrade:
    strategy:
      name: RetryOnFailure
  uninstall:
    # The pre-delete hook waits for a run in flight.
    timeout: 30m
  values:
    # With a default-deny policy, uncomment this. Add the ports of your receivers, Prometheus and Alertmanager.
    # networkPolicy:
    #   enabled: true
    #   egress:
    #     - ports: [{port: 443}, {port: 6443}]

    # Replace the rest with the output of `maint init --values --image NAME`, indented by four spaces.
    # These values suit k3s with several nodes and without kured.
    image:
      # The two parts of the name that `deploy/image/archive --name registry.example/maint` prints.
      repository: registry.example/maint
      tag: amd64-3f9c0a71d2be
    actions:
      enabled: true
    kured:
      enabled: false
    corednsFloor:
      enabled: true
    steering:
      enabled: true
    configToml: |
      mode = "observe"

      [[windows]]
      name = "nightly"
      days = ["mon-sun"]
      start = "02:00"
      end = "05:00"
      zone = "UTC"

      [requests]
      reboot_required = true
