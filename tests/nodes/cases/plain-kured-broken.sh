# The night of case versus-broken, with plain kured.
set_down_seconds 15
use_side kured
broken_night kured
end_broken_night kured
print_figures

remove_workloads
use_side maint
install_maint
