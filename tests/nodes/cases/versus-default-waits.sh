# maint's healthy night of case `versus`, with the default waits.
set_down_seconds 15
use_default_waits
healthy_night maint versus.default_waits
kubectl delete namespace night
install_maint
