# The README's reboot is that of the only server, which is away for five minutes with one application that stays and one that
# is evicted. The run reports their true downtime.
begin_k3s_case k3s-agents-server
set_down_seconds 300
record direct worker1 client.py "notes=get:${APP_ADDRESSES[notes]}" "pinned=get:${APP_ADDRESSES[pinned]}"
before=$(boot_id worker1)
install_and_reboot worker1
was_verified worker1 "$before" pod
wait_until 60 k3s_apps_work
stop_recording

# Traefik ran without an API server meanwhile. It then tries only every 30 to 60 seconds, and knows no new pod until it has.
limited_figure k3s.long_reboot.ingress.error_seconds "$(reported_app_error worker1)" s 70
# A client on the server waits for no such retry.
mv "$RECORDING"/{direct,worker1.probes}
limited_figure k3s.long_reboot.reported.error_seconds "$(reported_app_error worker1)" s 10
check_limits
