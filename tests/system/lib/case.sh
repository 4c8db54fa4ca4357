# The preamble of every case.
set -eEuo pipefail
trap 'echo "       | ${BASH_SOURCE[0]}, line $LINENO: exited with $?"' ERR
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. lib/check.sh
. lib/host.sh
. lib/client.sh
