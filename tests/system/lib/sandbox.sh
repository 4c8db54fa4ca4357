#!/usr/bin/env bash
# Runs the cases as PID 1 of new mount and PID namespaces.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. lib/package.sh

# Hosts, network namespaces and other files under /run disappear with this file system.
umask 022
mount -t tmpfs -o mode=0755 tmpfs /run
export WORK=/run/ecconfigd-test
mkdir -p "$WORK" /run/netns
: >"$WORK/results"
install_layer "$WORK/installed"

if (($#)); then
    cases=("${@/%/.sh}")
    cases=("${cases[@]/#/cases/}")
else
    cases=(cases/*.sh)
fi
for case in "${cases[@]}"; do
    began=$SECONDS
    echo "== $(basename "$case" .sh)"
    # A case that exits early has failed, regardless of its checks.
    bash "$case" || { echo "FAILED $case exited with $?" && echo "fail $case" >>"$WORK/results"; }
    # Cases wait for files to appear, so remove those that an earlier case left.
    find "$WORK" -maxdepth 1 -type f ! -name results ! -name figures ! -name '*.deb' -delete
    echo "   $((SECONDS - began)) s"
done

passed=$(grep -c '^pass' "$WORK/results" || true)
failed=$(grep -c '^fail' "$WORK/results" || true)
printf '\n== figures\n'
[ ! -e "$WORK/figures" ] || cat "$WORK/figures"
# shellcheck disable=SC2153 # tests/system/run exports BEGAN
echo "total time: $(($(date +%s) - BEGAN)) s"
printf '\n'
sed -n 's/^fail /failed: /p' "$WORK/results"
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
