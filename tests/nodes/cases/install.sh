# The installed pods pass the checks of the installation guide, with the shipped RBAC.
expect 0 "CLEAR.*9 of 9 paths reachable.*READY" run_documented README.md "/maint matrix"
expect 0 "2 of 3 etcd voters healthy without worker2" maint check worker2
expect 0 "admits the pod for kured's sentinel /var/run/reboot-required" kubectl -n "$NAMESPACE" exec deploy/maint -- /maint doctor
