# The canary's account. It has no right and no token; add imagePullSecrets here if the image needs them.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: maint-canary
  namespace: maint-canary
automountServiceAccountToken: false
