# shellcheck shell=bash
# Shared by .ci/run and .ci/extended. Test steps run one at a time, because many tests have deadlines.

# A test that lacks root or a tool then fails instead of being skipped.
export CI=true

logs=target/ci
mkdir -p "$logs"
summary=()
failed=()
# The names of the steps to run, from the command line. Empty means all.
selected=("$@")
for name in "${selected[@]}"; do
    grep -qE "^(step|begin) $name " ".ci/${0##*/}" || { echo "error: $0 has no step named $name" >&2 && exit 64; }
done
# Seconds after which a step counts as hung.
step_timeout=3600

# The process groups and commands of the running steps, by name. The terminal's Ctrl-C does not reach them.
declare -A groups=() commands=()
trap 'kill -TERM -- "${groups[@]/#/-}" 2>/dev/null; exit 130' INT TERM HUP

# Programs that CI installs for itself.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ecconfigd-ci
# Nothing else may be in this directory, or micromamba refuses to create it.
tools=$cache/tools
export PATH=$PATH:$tools/bin:/usr/sbin:/sbin

is_selected() { # NAME
    ((${#selected[@]} == 0)) || [[ " install build ${selected[*]} " == *" $1 "* ]]
}

# Runs a command, records its time and result, and continues if it fails.
step() { # NAME COMMAND...
    begin "$@"
    await "$1"
}

# Starts a step in the background.
begin() { # NAME COMMAND...
    local name=$1
    shift
    is_selected "$name" || return 0
    commands[$name]=$*
    # Not a pipe: a process that a failed test leaves behind would keep it open.
    : >"$logs/$name.log"
    set -m
    "$@" </dev/null >>"$logs/$name.log" 2>&1 &
    groups[$name]=$!
    set +m
}

# Prints the output of a step until it ends, and records its result. Only the time spent waiting here counts.
await() { # NAME
    local name=$1 group=${groups[$1]-} start=$SECONDS result=ok
    [ -n "$group" ] || return 0
    printf '\n==== %s: %s\n' "$name" "${commands[$name]}"
    timeout --foreground "$step_timeout" \
        tail --pid="$group" --sleep-interval=0.2 --lines=+1 --follow "$logs/$name.log"
    if (($? == 124)); then
        echo "error: killed after $step_timeout s" | tee --append "$logs/$name.log"
        kill -KILL -- "-$group"
    fi
    wait "$group" || { result=FAILED && failed+=("$name"); }
    unset "groups[$name]"
    summary+=("$(printf '%-16s %-6s %5d s' "$name" "$result" $((SECONDS - start)))")
    echo "==== ${summary[-1]}"
}

# Prints the output of the failed tests and the time of each step, and exits.
finish() {
    local name
    for name in "${failed[@]}"; do
        printf '\n==== %s failed; its full output is in %s\n' "$name" "$logs/$name.log"
        failures "$logs/$name.log"
    done
    printf '\n==== summary\n'
    printf '%s\n' "${summary[@]}"
    printf '%-23s %5d s\n' total "$SECONDS"
    exit $((${#failed[@]} > 0))
}

# Prints the first lines of each failure and panic in a log, or the end of the log if there are none. The patterns
# match Rust's test harness, Python's unittest, tests/system, tests/postfix and tests/history.
failures() { # LOG
    awk '/^(---- .* stdout ----|FAIL: |ERROR: |FAILED )/ { left = 50; found = 1 }
         / panicked at / { left = 50 }
         /^(failures:|test result: |== |ok )/ { left = 0 }
         left-- > 0 { print }
         END { exit !found }' "$1" || tail --lines=50 "$1"
}

# Installs the Debian packages that are missing.
apt_install() { # PACKAGE...
    local package missing=()
    for package; do
        dpkg-query --show --showformat='${db:Status-Status}' "$package" 2>/dev/null | grep -qx installed ||
            missing+=("$package")
    done
    ((${#missing[@]})) || return 0
    apt-get update -qq &&
        DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" >/dev/null
}

# The README's prerequisites and the tools that both scripts need. Each suite under tests/ installs its own tools.
install_common() {
    apt_install age curl faketime jq openssl bsdutils strace \
        subversion zstd iproute2 rpm elfutils xz-utils python3-venv groff-base
}
