# The night with maint's default waits and 45 seconds of downtime, against its limit: the sum of the drains, the
# downtimes and the configured soak.
readonly DOWN_SECONDS=45 SOAK_SECONDS=$((2 * 30 + 60))
set_down_seconds "$DOWN_SECONDS"
use_default_waits

# shellcheck source=/dev/null
source "$HERE/cases/night.sh"
night_runs | jq -r --argjson fixed $((DOWN_SECONDS + SOAK_SECONDS)) '
  ((map(.Succeeded) | max) - (map(.Cordoning) | min)) as $night | (map(.Acting - .Cordoning + $fixed) | add) as $limit |
  (.[] | "drain \(.Acting - .Cordoning), kured \(.locked - .Acting), reboot \(.Verifying - .locked), " +
    "verification \(.Uncordoning - .Verifying), settling \(.Succeeded - .Uncordoning) seconds"),
  "figure night.seconds \($night) s", "figure night.limit \($limit) s",
  "figure night.ratio_limit \($night / $limit * 100 | round / 100) x"'

install_maint
