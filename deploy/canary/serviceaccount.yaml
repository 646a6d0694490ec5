# The canary has no permissions and no token. Add imagePullSecrets here if the image needs them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: maint-canary
  namespace: maint-canary
automountServiceAccountToken: false
