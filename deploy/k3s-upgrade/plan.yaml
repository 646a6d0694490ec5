# A Plan for the system-upgrade-controller (0.19.2 or newer) that installs a patch release of k3s and restarts nothing. Its label
# makes maint reboot each node behind the gates, if maint has `[requests] labels = ["example.com/k3s"]`.
#
# Do not add `prepare`, `cordon` or `drain`. Read the limits in runbooks/guide/updates.md before you apply it.
apiVersion: upgrade.cattle.io/v1
kind: Plan
metadata:
  name: k3s
  namespace: system-upgrade
spec:
  # Set the minor version that the nodes run, to get each of its patch releases. Do not use `stable` or `latest`.
  channel: https://update.k3s.io/v1-release/channels/vX.Y
  # Or pin one release of that minor version. It takes precedence over the channel.
  # version: vX.Y.Z+k3s1
  concurrency: 1
  nodeSelector:
    matchLabels:
      kubernetes.io/os: linux
  tolerations:
    - operator: Exists
  postCompleteLabels:
    example.com/k3s: $(LATEST_VERSION)
  upgrade:
    image: rancher/k3s-upgrade
    command: [sh, -ec]
    # Flux would substitute a variable in braces, so the script has none.
    args:
      - |
        installed=/host/usr/local/bin/k3s
        release=/opt/k3s
        refuse() { echo "$1" >&2; exit 1; }

        old=$("$installed" --version | awk '/^k3s/ {print $3}')
        new=$("$release" --version | awk '/^k3s/ {print $3}')
        [ -n "$old" ] && [ -n "$new" ] || refuse "cannot read both versions: '$old' and '$new'"

        # A node can join with a newer release, and a failed Job would block all runs.
        if [ "$(printf '%s\n' "$old" "$new" | sort -V | tail -n 1)" = "$old" ]; then
          echo "$old stays installed, because $new is not newer"
          exit 0
        fi
        [ "$(echo "$old" | cut -d. -f1,2)" = "$(echo "$new" | cut -d. -f1,2)" ] || refuse "$new is not a patch release of $old"

        # A power cut must leave one complete program.
        cp "$release" "$installed.new"
        chmod 755 "$installed.new"
        if label=$(getfilecon "$installed" 2>/dev/null); then
          setfilecon "$(echo "$label" | awk '{print $NF}')" "$installed.new"
        fi
        sync "$installed.new"
        ln -f "$installed" "$installed.previous"
        mv "$installed.new" "$installed"
        echo "installed $new in place of $old; it starts with the next reboot"
