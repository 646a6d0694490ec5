# Pastes the guides' recipes into a terminal, with scripts in place of what the nodes lack.

readonly LAPTOP=$STATE/user/laptop

# recipe PAGE TEXT: the block of a guide that has this text.
recipe() { documented "../runbooks/guide/$1.md" "$2"; }

# paste COMMANDS [OPTION...]: runs them beside the cluster, and prints the screen. The options are those of terminal.py.
paste() {
  mkdir -p "$LAPTOP"
  (cd "$LAPTOP" && in_hub env "PATH=$LAPTOP/bin:$STATE/bin:/usr/sbin:/usr/bin" "TMPDIR=$LAPTOP" "MAINT_CONFIG=$STATE/user/overlay/maint.toml" \
    python3 "$HERE/terminal.py" "${@:2}" -- "$1")
}

# paste_on NODE COMMANDS
paste_on() { on "$1" env PATH=/usr/local/bin:/usr/sbin:/usr/bin python3 - "$2" <"$HERE/terminal.py"; }

# stand_in NODE PROGRAM: installs the script on stdin, until the node's next boot.
stand_in() {
  on "$1" sh -c "mountpoint -q /usr/local/bin || mount -t tmpfs tmpfs /usr/local/bin"
  on "$1" sh -c "cat >/usr/local/bin/$2 && chmod +x /usr/local/bin/$2"
}

# pretend_systemd NODE: lets maint examine the host until its next boot. It has no units, and can still reboot.
pretend_systemd() { on "$1" mkdir -p /run/systemd/system; }

# keep_pretending_systemd NODE: the same for all later boots too.
keep_pretending_systemd() {
  touch "$STATE/$1/pretend-systemd"
  pretend_systemd "$1"
}

# The nodes have no SSH server. A user's home is /run there.
install_ssh() {
  install -D /dev/stdin "$LAPTOP/bin/scp" <<END
#!/bin/bash
source $STATE/lib/common.sh
on "\${2%:*}" tee "/run/\${2#*:}" <"\$1" >/dev/null
END
  install -D /dev/stdin "$LAPTOP/bin/ssh" <<END
#!/bin/bash
source $STATE/lib/common.sh
on "\$2" env PATH=/usr/local/bin:/usr/sbin:/usr/bin sh -c "cd /run && \${*:3}"
END
}
