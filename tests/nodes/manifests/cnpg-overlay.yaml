# Fits CloudNativePG's release manifest to nodes that share two cores and have no registry.
resources: [cnpg.yaml]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: cnpg-controller-manager, namespace: cnpg-system}
      spec:
        template:
          spec:
            # Takes the place of a slow pull.
            initContainers:
              - name: delay
                image: nodes.test/busybox:1
                command: [sleep, $(DELAY)]
                env: [{name: DELAY, value: "0"}]
                securityContext: {runAsUser: 10001}
            containers:
              - name: manager
                imagePullPolicy: IfNotPresent
                resources: {limits: {cpu: null}}
                startupProbe: {periodSeconds: 2, failureThreshold: 60, timeoutSeconds: 5}
                livenessProbe: {timeoutSeconds: 5}
                readinessProbe: {timeoutSeconds: 5}
