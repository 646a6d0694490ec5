# What the cases observe and assert.

assert_equal() { [[ $1 == "$2" ]] || fail "${BASH_SOURCE[1]##*/}:${BASH_LINENO[0]}: got '$1', expected '$2'"; }

# expect EXIT_CODE PATTERN COMMAND...: the command exits with this code, and its output matches.
expect() {
  local expected=$1 pattern=$2 output status=0
  shift 2
  output=$("$@" 2>&1) || status=$?
  [[ $status == "$expected" && $output =~ $pattern ]] ||
    fail "$* exited with $status; expected $expected and /$pattern/"$'\n'"$output"
}

# Read on the node itself, not from the API.
boot_id() { on "$1" cat /proc/sys/kernel/random/boot_id; }
has_rebooted() { local now && now=$(boot_id "$1") && [[ $now != "$2" ]]; }

latest_run() {
  kubectl get maintenances --request-timeout=10s --field-selector "spec.nodeName=$1" -o json |
    jq -e '.items | max_by(.metadata.creationTimestamp)'
}
run_name() { latest_run "$1" | jq -r .metadata.name; }

# run_has NODE JQ_CONDITION: about the status of the node's latest run.
run_has() {
  local status
  status=$(latest_run "$1" | jq '.status | del(.outbox, .conditions, .baseline, .dns)')
  [[ $(jq "$2" <<<"$status") == true ]] || fail "not true of the run on $1: $2"$'\n'"$status"
}
wait_for_phase() { wait_until 420 run_has "$1" ".phase == \"$2\""; }

# run_interval NODE: when its latest run left Pending, and when it ended.
run_interval() {
  latest_run "$1" | jq -r '.status.timeline | map(select(.phase != "Pending").at | fromdate) | "\(first) \(last)"'
}

# The latest run of each node: when it first entered each phase, and when kured took its lock, in seconds.
night_runs() {
  local node
  for node in "${NODES[@]}"; do latest_run "$node"; done | jq -s 'map(.status |
    (.timeline | reverse | map({(.phase): (.at | fromdate)}) | add) + {locked: (.kured.seenLock[:19] + "Z" | fromdate)})'
}

# audited_requests FROM UNTIL: maint's requests that the API servers logged. A reboot can cut off a line.
audited_requests() {
  cat "$STATE"/worker?/log/audit/*.log | jq -Rn --arg from "$1" --arg until "$2" '
    [inputs | fromjson? | select(.requestReceivedTimestamp | . >= $from and . < $until)] |
    unique_by(.auditID) | map({verb, code: .responseStatus.code})'
}

# evictions_since TIME: the pods that maint evicted, without its dry runs.
evictions_since() {
  cat "$STATE"/worker?/log/audit/*.log | jq -Rr --arg from "$1" 'fromjson? | select(.requestReceivedTimestamp >= $from and
    .objectRef.subresource == "eviction" and .responseStatus.code == 201 and (.requestURI | test("dryRun") | not)).objectRef.name'
}

# The requests that the receivers got during this case.
notifications() { tail -n "+$((NOTIFICATIONS_BEFORE + 1))" "$STATE/notifications.jsonl"; }

# notified PATTERN: Slack has received such a message during this case. Its lines are joined.
notified() { notifications | jq -r 'select(.path == "/slack").body.text | gsub("\n"; " ")' | grep -E "$1"; }

# night_has NODE [PATTERN]: Slack has received the node's result in the message of a night, which takes up to two minutes.
night_has() { wait_until 180 notified "rebooted and verified.*$1 verified in ${2:-}"; }

# event_has PATTERN: the same for the webhook, whose text has the evidence that an alert in the chat leaves out.
event_has() { notifications | jq -r 'select(.path == "/webhook").body.data.text | gsub("\n"; " ")' | grep -E "$1"; }

# bot_has JQ_CONDITION: about the list of requests that the Slack bot sent during this case.
bot_has() { notifications | jq -es "map(select(.path | startswith(\"/bot/\"))) | $1"; }

has_conditions() {
  [[ $(kubectl get node "$1" -o json | jq -r '[.status.conditions[] | select(.reason == "MaintRun").type] | sort | join(" ")') == "$2" ]]
}
cordoned_nodes() { kubectl get nodes --field-selector spec.unschedulable=true -o name; }
is_clear() { maint check && kubectl -n "$NAMESPACE" rollout status deployment/maint --timeout=5s && nothing_is_left; }

nothing_is_left() {
  assert_equal "$(cordoned_nodes)" ""
  assert_equal "$(kubectl -n maint-actions get pods -o name)" ""
  assert_equal "$(kured_lock)" null
}
kured_lock() { kubectl -n "$KURED_NAMESPACE" get daemonset kured -o json | jq '.metadata.annotations["weave.works/kured-node-lock"]'; }

# No role, binding, namespace for pods, cordon, lock entry or finalizer of maint is left.
maint_is_gone() {
  nothing_is_left
  expect 1 "" grep maint <<<"$(kubectl get clusterroles,clusterrolebindings,roles,rolebindings,namespaces -A -o name | grep -vx namespace/maint)"
  expect 1 no kubectl auth can-i patch daemonset/kured -n "$KURED_NAMESPACE" --as "system:serviceaccount:$NAMESPACE:maint"
  expect 1 "" grep -E "maint.dev/(owner|in-flight)" <<<"$(kubectl get nodes -o yaml && kubectl get maintenances -o yaml 2>&1)"
}

record_ids() { kubectl get maintenances,maintenancereports -o json | jq -r '.items[].metadata | "\(.name) \(.uid)"' | sort; }
# has_records IDS: each of these records still exists.
has_records() { [[ -n $1 ]] && assert_equal "$(comm -23 <(echo "$1") <(record_ids))" ""; }

# start_slow_run ACTION [COMMAND]: a run on worker2 that stays in Draining until end_slow_pod.
start_slow_run() {
  kubectl apply -f "$HERE/manifests/slow.yaml"
  kubectl -n shop wait --for=condition=Ready pod/slow --timeout=60s
  "${2:-maint}" reboot worker2 --action "$1" --yes --detach
  wait_for_phase worker2 Draining
}
end_slow_pod() {
  kubectl -n shop exec slow -- touch /done
  kubectl -n shop delete pod slow --ignore-not-found --timeout=60s
}

leader_node() {
  local holder
  holder=$(kubectl -n "$NAMESPACE" get leases -o 'jsonpath={.items[0].spec.holderIdentity}')
  kubectl -n "$NAMESPACE" get pod "${holder%_*}" -o 'jsonpath={.spec.nodeName}'
}

# use_default_waits [SED_SCRIPT [HELM_FLAG...]]
use_default_waits() {
  reconfigure '/^\[run\]/,/^$/d; /^\[monitor\]/,/^$/d; /^\[canary\]/,/^$/d; '"${1:-}" --set canary.enabled=false "${@:2}"
  wait_until 240 is_clear
}

# before_reboot NODE SCRIPT: `systemctl reboot` runs this first, and fails if it does. A boot removes it.
before_reboot() { on "$1" tee /run/node/before-reboot <<<"$2" >/dev/null; }

# break_command COMPONENT: prints a command that makes a static pod crash.
break_command() { printf %s "sed -i 's/^    - $1\$/&\\n    - --no-such-flag/' /etc/kubernetes/manifests/$1.yaml"; }
repair() { on "$1" sed -i /--no-such-flag/d "/etc/kubernetes/manifests/$2.yaml"; }

# The settings that a kubelet, k3s or Cilium would write.
host_sysctls() {
  grep -r . /proc/sys/kernel/{panic,panic_on_oops,keys,timer_migration,unprivileged_bpf_disabled} \
    /proc/sys/vm/{overcommit_memory,panic_on_oom} /proc/sys/net/{core,ipv4/ip_forward,ipv4/conf/all/rp_filter}
}

# The BPF programs on the host's links, and on the cgroups that the nodes' own are in.
host_bpf_programs() {
  local cgroup
  /usr/sbin/bpftool net show
  for cgroup in $(findmnt --noheadings --types cgroup2 --output TARGET); do
    /usr/sbin/bpftool cgroup show "$cgroup$(own_cgroup_path)" effective
  done
  # A link names its device by an index, which says nothing about the namespace. These kinds can act on the whole machine.
  /usr/sbin/bpftool --json link show | jq -c '.[] | select(.type | tostring | IN("tcx", "11") | not)'
}

print_diagnostics() {
  tail -n 20 "$STATE/hub.log"
  kubectl get nodes,pods,maintenances -A -o wide --request-timeout=10s
  kubectl -n "$NAMESPACE" logs -l app.kubernetes.io/name=maint --tail=20 --prefix --request-timeout=10s
  maint status
}
