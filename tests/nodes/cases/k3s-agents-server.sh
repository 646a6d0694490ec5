# The README's reboot is that of the only server, which is away for five minutes with one application that stays and one that
# is evicted. The run reports their true downtime.
begin_k3s_case k3s-agents-server
set_down_seconds 300
before=$(boot_id worker1)
install_and_reboot worker1
was_verified worker1 "$before" pod
wait_until 60 k3s_apps_work

limited_figure k3s.long_reboot.reported.error_seconds "$(reported_app_error worker1)" s 10
check_limits
