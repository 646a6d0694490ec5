# Runs the recipes of the guide to a power-off in Debian's NUT and Ansible. Only the power switch and SSH are scripts.

readonly UPS=$STATE/user/ups
readonly POWER_PROGRAMS=(halt poweroff reboot shutdown)
# NUT's primary runs on the server.
readonly UPS_NODE=worker1

# Writes the scripts that replace the host's programs in /usr/sbin. Outside a node, they fail.
write_power_switch() {
  local program node
  rm -rf "$UPS"
  for program in "${POWER_PROGRAMS[@]}"; do
    install -D /dev/stdin "$UPS/sbin/$program" <<'END'
#!/bin/sh
[ -d /run/node/power ] || exit 1
echo "$(date +%s.%N) $(hostname) goes off" >>/var/log/ups-events
(sleep 2 && : >/run/node/power/off) >/dev/null 2>&1 &
END
  done

  for node in "${NODES[@]}"; do install -m 666 /dev/null "$STATE/$node/log/ups-events"; done
  : >"$UPS/events"
}

# Lasts until the node's next boot.
connect_power_switch() {
  on "$1" sh -c "mountpoint -q /usr/sbin && umount --lazy /usr/sbin; mount -t overlay overlay -o lowerdir=$UPS/sbin:/usr/sbin /usr/sbin"
}

# cannot_stop_host COMMAND...: a program that this command starts has no way to the host's power.
cannot_stop_host() {
  local kind program directory bounding_set
  for kind in mnt net pid; do
    [[ $("$@" readlink "/proc/self/ns/$kind") == "$kind:"* ]] || fail "$*: cannot read the $kind namespace"
    [[ $("$@" readlink "/proc/self/ns/$kind") != "$(readlink "/proc/self/ns/$kind")" ]] || fail "$*: has the host's $kind namespace"
  done

  # Bit 22 is CAP_SYS_BOOT. A request to the host's systemd would not need it.
  bounding_set=$("$@" sed -n 's/^CapBnd:\t//p' /proc/self/status)
  assert_equal "$((0x$bounding_set & 1 << 22))" 0
  "$@" test ! -e /run/systemd/private -a ! -e /run/dbus -a ! -e /run/initctl

  # Ansible's module searches these three directories.
  for program in "${POWER_PROGRAMS[@]}"; do
    for directory in /sbin /usr/sbin; do "$@" cmp "$directory/$program" "$UPS/sbin/$program"; done
    "$@" test ! -e "/usr/local/sbin/$program"
  done
}

# logging_maint PROGRAM FILE [COMMAND]: prints a script that runs the real maint, logs its result, and then runs the command.
logging_maint() {
  cat <<END
#!/bin/sh
$1 "\$@"
status=\$?
echo "\$(date +%s.%N) \$(id -un): maint \$* exits with \$status" >>$2
${3:-}
exit \$status
END
}

# What maint and the power switches have logged, in the order of time.
power_events() { sort -n "$UPS/events" "$STATE"/worker?/log/ups-events | cut -d' ' -f2-; }
forget_power_events() { truncate --size 0 "$UPS/events" "$STATE"/worker?/log/ups-events; }

boot_ids() { local node && for node in "${NODES[@]}"; do boot_id "$node"; done; }
is_off() { [[ -e $STATE/$1/power/off && ! -e $STATE/$1/init.pid ]]; }

# on_controller COMMAND...: runs in the hub's namespaces, without the host's /run and power programs.
on_controller() {
  local hub
  hub=$(hub_pid) || fail "the cluster is not running: tests/nodes/cluster up"
  nsenter --target "$hub" --mount --net --pid "${DROP_CAPABILITIES[@]}" "${CLEAN_ENV[@]}" \
    "PATH=$UPS/bin:$STATE/bin:/usr/sbin:/usr/bin" "MAINT_CONFIG=$STATE/user/overlay/maint.toml" "ANSIBLE_CONFIG=$UPS/ansible.cfg" \
    unshare --mount sh -ec "mount -t tmpfs tmpfs /run
      mount -t overlay overlay -o lowerdir=$UPS/sbin:/usr/sbin /usr/sbin
      exec \"\$@\"" - "$@"
}

# The script $UPS/after-maint, if it exists, runs after each command of maint.
prepare_ansible() {
  [[ -x /usr/bin/ansible-playbook ]] || fail "Ansible is missing: .ci/run ups installs it"
  recipe power-off "hosts: cluster" >"$UPS/play.yaml"
  printf '%s\n' "[cluster]" "${NODES[@]}" >"$UPS/inventory"
  logging_maint "$STATE/bin/maint" "$UPS/events" "[ ! -e $UPS/after-maint ] || sh $UPS/after-maint" | install -D /dev/stdin "$UPS/bin/maint"

  # The nodes have no SSH server. The last two arguments are the node and the command.
  install /dev/stdin "$UPS/bin/ssh" <<END
#!/bin/bash
exec nsenter --target "\$(<"$STATE/\${*: -2:1}/init.pid")" --mount --net --pid --uts --ipc --cgroup sh -c "\${*: -1}"
END

  cat >"$UPS/ansible.cfg" <<END
[defaults]
inventory = $UPS/inventory
remote_user = root
interpreter_python = /usr/bin/python3

[ssh_connection]
ssh_executable = $UPS/bin/ssh
pipelining = true
END
}

# run_play EXIT_CODE: Ansible refuses streams that do not block, so it gets pipes.
run_play() {
  local -i status=0
  forget_power_events
  on_controller timeout 300 ansible-playbook "$UPS/play.yaml" </dev/null 2>&1 | cat || status=$?
  assert_equal "$status" "$1"
}

# append_on NODE FILE: adds stdin to the file.
append_on() { on "$1" tee -a "$2" >/dev/null; }

# Adds a simulated UPS and the guide's lines to Debian's files. The node's /etc/nut is a copy until its next boot.
configure_nut() {
  [[ -x /lib/nut/dummy-ups && -x /lib/nut/upsmon ]] || fail "NUT is missing: .ci/run ups installs it"
  ! { dpkg --verify nut-server nut-client || true; } | grep /etc/nut/ || fail "the host's /etc/nut is not Debian's default"
  cp -a /etc/nut "$UPS/nut"
  on "$UPS_NODE" mount --bind "$UPS/nut" /etc/nut
  on "$UPS_NODE" systemd-tmpfiles --create nut-client.conf nut-server.conf

  on "$UPS_NODE" sed -i 's/^MODE=none/MODE=standalone/' /etc/nut/nut.conf
  append_on "$UPS_NODE" /etc/nut/ups.dev <<<"ups.status: OL"
  append_on "$UPS_NODE" /etc/nut/ups.conf <<<$'[ups]\ndriver = dummy-ups\nport = ups.dev'
  append_on "$UPS_NODE" /etc/nut/upsd.conf <<<"LISTEN 127.0.0.1"
  append_on "$UPS_NODE" /etc/nut/upsd.users <<<$'[tester]\npassword = test\nactions = SET\nupsmon primary'
  append_on "$UPS_NODE" /etc/nut/upsmon.conf <<<"MONITOR ups@127.0.0.1 1 tester test primary"

  recipe power-off NOTIFYCMD | append_on "$UPS_NODE" /etc/nut/upsmon.conf
  recipe power-off CMDSCRIPT | append_on "$UPS_NODE" /etc/nut/upssched.conf
  recipe power-off "upsmon -c fsd" >"$UPS/stop-cluster"
}

# The guide's commands install the script, the kubeconfig and maint. Then maint gets a wrapper that logs its results.
install_nut_script() {
  cp "$STATE/worker1/etc/kubernetes/super-admin.conf" "$UPS/kubeconfig"
  cp "$STATE/bin/maint" "$UPS/maint"
  stand_in "$UPS_NODE" sudo <<'END'
#!/bin/sh
user=root
[ "$1" != -u ] || { user=$2 && shift 2; }
exec runuser -u "$user" -- "$@"
END
  paste_on "$UPS_NODE" "cd $UPS"$'\n'"$(recipe power-off "sudo -u nut")"

  on "$UPS_NODE" mv /usr/local/bin/maint /usr/local/bin/real-maint
  logging_maint /usr/local/bin/real-maint /var/log/ups-events | stand_in "$UPS_NODE" maint
}

# The commands of Debian's units. The processes end with the node.
start_nut() {
  on "$UPS_NODE" sh -ec "upsdrvctl start
    setsid --fork upsd -F" </dev/null &>"$UPS/upsd.log" 9>&-
  wait_until 30 expect 0 OL on "$UPS_NODE" upsc ups@127.0.0.1 ups.status
  on "$UPS_NODE" setsid --fork upsmon -F </dev/null &>"$UPS/upsmon.log" 9>&-
}

# set_ups_status OL|OB
set_ups_status() { on "$UPS_NODE" upsrw -s "ups.status=$1" -u tester -p test ups@127.0.0.1; }
