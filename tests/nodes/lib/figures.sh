# Prints figures, and compares them with their limits and targets.

# A night that exceeds one of these fails case `versus`.
declare -rA VERSUS_LIMITS=([versus.single.down_seconds]=0 [versus.budgeted.down_seconds]=0 [versus.pair.down_seconds]=0
  [versus.volume.moves]=1 [versus.volume.first_node.moves]=2)
# These depend on the machine's speed, so a miss is only printed.
declare -rA TARGETS=([versus.broken.write.down_seconds]=5 [versus.pinned.ratio]=1.1 [versus.idle.seconds_per_node]=5
  [applications.cold.ratio]=1.2 [database.gap.ratio]=1.5 [home-night.staying.ratio]=1.1
  [home-night.pinned.ratio]=1.5)
# The limits that this case has exceeded.
MISSED=()
# The values of each figure, one for each night, and its unit.
declare -A SAMPLES=() UNITS=()

# figure NAME VALUE UNIT
figure() {
  echo "figure $*"
  [[ $(jq -n "$2 > ${TARGETS[$1]:-infinite}") == false ]] || echo "missed: $1 should be at most ${TARGETS[$1]}"
}

# limited_figure NAME VALUE UNIT LIMIT: a miss fails the case in check_limits, so that all figures are printed first.
limited_figure() {
  figure "$1" "$2" "$3"
  [[ $(jq -n "$2 <= $4") == true ]] || MISSED+=("$1=$2 (at most $4)")
}
check_limits() { ((${#MISSED[@]} == 0)) || fail "figures exceed their limits: ${MISSED[*]}"; }

# sample NAME VALUE UNIT: the value of one night.
sample() {
  echo "this night: $*"
  SAMPLES[$1]+=" $2" UNITS[$1]=$3
  [[ $(jq -n "$2 > ${VERSUS_LIMITS[$1]:-infinite}") == false ]] || MISSED+=("$1=$2")
}

median() { jq -s 'sort | (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2' <<<"${SAMPLES[$1]}"; }

# print_figures: the median of each figure, and its range if the nights differ.
print_figures() {
  local name
  while read -r name; do
    figure "$name" "$(median "$name")" "${UNITS[$name]}"
    jq -rs --arg name "$name" --arg unit "${UNITS[$name]}" \
      'select(min < max) | "figure \($name).min \(min) \($unit)", "figure \($name).max \(max) \($unit)"' <<<"${SAMPLES[$name]}"
  done < <(printf '%s\n' "${!SAMPLES[@]}" | sort)
}

# print_ratio NAME OF: maint's median over kured's.
print_ratio() { figure "versus.$1" "$(jq -n "$(median "versus.$2") / $(median "versus.kured.$2") * 100 | round / 100")" x; }
