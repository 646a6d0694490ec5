# Without kured, /var/run/reboot-required alone reboots all nodes. Every application keeps what it keeps in plain reboots,
# and the stateless one stays up.
prepare_home_night home-night

log "plain reboots"
plain_start=$EPOCHSECONDS
reboot_plainly "${NODES[@]}"

log "the night"
# In an open window, maint looks for the file only once an hour, so the file comes first.
require_reboots
install_for_night
judge_night home-night "${STAYING_APPS[@]}" pinned surged

plain=$(staying_seconds "$plain_start" "$NIGHT_START")
staying=$(staying_seconds "$NIGHT_START" "$NIGHT_END")
figure home-night.plain.down_seconds "$plain" s
figure home-night.staying.down_seconds "$staying" s
figure home-night.staying.ratio "$(jq -n "$staying / $plain * 100 | round / 100")" x

plain=$(down_seconds pinned "$plain_start" "$NIGHT_START")
pinned=$(down_seconds pinned "$NIGHT_START" "$NIGHT_END")
figure home-night.pinned.plain.down_seconds "$plain" s
figure home-night.pinned.down_seconds "$pinned" s
limited_figure home-night.pinned.ratio "$(jq -n "$pinned / $plain * 100 | round / 100")" x 2

log "a broken path"
hold_for_broken_path
check_limits

remove_home_night
