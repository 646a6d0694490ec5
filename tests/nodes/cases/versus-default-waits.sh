# maint's healthy night of case `versus`, with the default waits.
set_down_seconds 15
use_surge use_default_waits
healthy_night maint versus.default_waits
remove_workloads
install_maint
