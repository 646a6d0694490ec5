# Loads the libraries that run on the host.
set -euo pipefail
umask 022
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
ROOT=$(cd "$HERE/../.." && pwd)
source "$HERE/lib/common.sh"
source "$HERE/lib/cgroups.sh"
source "$HERE/lib/host.sh"
source "$HERE/lib/images.sh"
source "$HERE/lib/lifecycle.sh"
source "$HERE/lib/kubeadm.sh"
source "$HERE/lib/k3s.sh"
source "$HERE/lib/cilium.sh"
source "$HERE/lib/install.sh"
source "$HERE/lib/longhorn.sh"
source "$HERE/lib/cnpg.sh"
