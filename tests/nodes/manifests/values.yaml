# The chart's values on the real nodes. The settings are in maint.toml.
image: {repository: registry.example/maint}
kured: {enabled: true}
actions: {enabled: true}
canary: {enabled: true}
access:
  operators: [{kind: Group, name: ops}]
secrets:
  slack-url: https://10.88.0.254:8443/slack
  webhook-url: https://10.88.0.254:8443/webhook
  slack-token: xoxb-test
