# The same cycle with one server and two workers.
prepare_power_workloads
orderly_cycle one-server 5 10
check_limits
