# The installed pods pass the checks of the installation guide, with the shipped RBAC.
expect 0 "^INSTALLABLE.*Kubernetes v1.*you may create maint's CRDs" cat "$STATE/doctor-pre.log"
healthy="READY.*2 of 2 replicas Ready.*this command are version.*the service has its permissions.*a leader is elected"
expect 0 "$healthy" kubectl -n "$NAMESPACE" exec deploy/maint -- /maint doctor
expect 0 "$healthy" maint doctor
expect 0 "the CRDs have every field" maint doctor
expect 0 "CLEAR.*9 of 9 paths reachable.*READY" run_documented README.md "/maint matrix"
expect 0 "2 of 3 etcd voters healthy without worker2" maint check worker2
expect 0 "admits the pod for kured's sentinel /var/run/reboot-required" kubectl -n "$NAMESPACE" exec deploy/maint -- /maint doctor
