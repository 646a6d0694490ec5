# After each of four shutdowns and power cycles, every pod is on its node again, with its data, its image and its room.
start_recording home-cycle
switch_registry_on
create_home_apps

cycle_with_service first
cycle_with_command second
cycle_with_cordons third
cycle_with_rollout fourth
print_worst_figures

remove_home_apps
wait_until 240 is_clear
