# kured reboots three k3s servers. Traefik and the stateless applications stay up, and the one on a local-path claim is down for
# hardly longer than in its plain reboot. The chat gets one message.
begin_k3s_case k3s-night
require_reboots
judge_k3s_night k3s
assert_equal "$(kubectl get maintenances -o json | jq -r '[.items[].spec.action] | unique | join(" ")')" kured

pinned=$(down_seconds pinned "$NIGHT_START" "$NIGHT_END")
figure k3s.pinned.plain.down_seconds "$PLAIN_PINNED_SECONDS" s
figure k3s.pinned.down_seconds "$pinned" s
limited_figure k3s.pinned.extra_seconds $((pinned - PLAIN_PINNED_SECONDS)) s 20
limited_figure k3s.night_messages "$(notified . | grep -cv "post-check passed")" messages 1
check_limits
