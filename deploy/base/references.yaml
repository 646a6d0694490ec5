# Tells kustomize how the policy maint-configured refers to the configuration and to maint's image.
nameReference:
  - kind: ConfigMap
    version: v1
    fieldSpecs:
      - kind: ValidatingAdmissionPolicyBinding
        path: spec/paramRef/name
namespace:
  - kind: ValidatingAdmissionPolicyBinding
    path: spec/paramRef/namespace
images:
  - kind: ConfigMap
    path: metadata/annotations/maint.dev\/image
