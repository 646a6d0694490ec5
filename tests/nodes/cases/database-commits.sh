# A database that calls itself healthy cannot always do without a node. maint says so before, and the clients confirm it.
patch_database() { data patch clusters.postgresql.cnpg.io pinned --type=merge --patch "$1"; }
query() { data exec "$(primary_of pinned)" -c postgres -- psql -Atc "$1" app; }
has_synchronous_standbys() { [[ $(query "select count(*) from pg_stat_replication where sync_state = 'quorum'") == "$1" ]]; }
archives() { data wait clusters.postgresql.cnpg.io/pinned "--for=condition=ContinuousArchiving=$1" --timeout=5s; }
switch_wal() { query "insert into commits values ('wal-$EPOCHREALTIME'); select pg_switch_wal()"; }
has_primary_on() { [[ $(primary_node pinned) == "$1" ]]; }

# Commits wait for both standbys, so none completes while one of them is down.
wait_for_databases
patch_database '{"spec": {"postgresql": {"synchronous": {"method": "any", "number": 2}}}}'
wait_until 120 has_synchronous_standbys 2
wait_until 120 is_clear
node=$(other_node "$(primary_node pinned)" "$(primary_node movable)")
expect 0 "data/pinned completes no commit while $node is down" maint check "$node"

record_databases database-commits
started_at=$EPOCHSECONDS
maint reboot "$node" --yes 2>&1 | tee "$RECORDING/output"
ended_at=$EPOCHSECONDS
stop_recording

stall=$(gaps pinned.new "$started_at" "$ended_at" | jq -s max)
reported=$(reported_downtime "$node" pinned | jq '.seconds // 0')
figure database.synchronous.stall.seconds "$stall" s
figure database.synchronous.reported.seconds "$reported" s
limited_figure database.synchronous.lost_commits "$(lost_commits)" commits 0
check_limits
jq -en "$stall > ${MAINT_TEST_DOWN_SECONDS:-5}" >/dev/null || fail "commits completed while $node was down"
jq -en "($reported - $stall | fabs) <= $stall / 4" >/dev/null || fail "the run reports ${reported}s for a stall of ${stall}s"

patch_database '{"spec": {"postgresql": {"synchronous": null}}}'
wait_until 120 has_synchronous_standbys 0
wait_for_databases

# The image lacks the program that archives, so each attempt fails and contacts nothing.
data create secret generic archive --from-literal=key=unused
patch_database '{"spec": {"backup": {"barmanObjectStore": {"destinationPath": "s3://archive/", "endpointURL": "http://127.0.0.1:9",
  "s3Credentials": {"accessKeyId": {"name": "archive", "key": "key"}, "secretAccessKey": {"name": "archive", "key": "key"}}}}}}'
is_archive_failing() { switch_wal && archives False; }
wait_until 120 is_archive_failing
wait_for_databases
former=$(primary_of pinned)
node=$(node_of "$former")
expect 3 "cannot archive its WAL.*$former could not rejoin" maint check "$node"

# What the gate prevents: after a switchover, the former primary stays down until archiving works.
successor_node=$(other_node "$node")
request_switchover pinned "$successor_node"
wait_until 120 has_primary_on "$successor_node"
! data wait "pod/$former" --for=condition=Ready --timeout=90s || fail "$former has rejoined with a failing archive"

patch_database '{"spec": {"backup": null}}'
data delete secret archive
data delete pod "$former" --timeout=120s
wait_for_databases
switch_wal
wait_until 120 archives True
