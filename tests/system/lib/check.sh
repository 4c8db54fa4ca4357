# Assertions. Each one prints a line and appends to the results file.

# check DESCRIPTION COMMAND…: the command succeeds.
check() {
    check_code 0 "$@"
}

# check_code CODE DESCRIPTION COMMAND…: the command exits with this code.
check_code() {
    local expected=$1 what=$2 code=0
    shift 2
    # Use a file, because a background process of the command would hold a pipe open.
    "$@" >"$WORK/output" 2>&1 || code=$?
    if [ "$code" -eq "$expected" ]; then
        pass "$what"
    else
        fail "$what" "expected exit code $expected, got $code from: $*" "$(cat "$WORK/output")"
    fi
}

# check_output PATTERN DESCRIPTION COMMAND…: stdout or stderr matches the regular expression.
check_output() {
    local pattern=$1 what=$2
    shift 2
    { "$@" || true; } >"$WORK/output" 2>&1
    if grep -qE -- "$pattern" "$WORK/output"; then
        pass "$what"
    else
        fail "$what" "no /$pattern/ in the output of: $*" "$(cat "$WORK/output")"
    fi
}

# check_within SECONDS DESCRIPTION COMMAND…: the command succeeds before the timeout.
check_within() {
    local seconds=$1 what=$2
    shift 2
    if within "$seconds" "$@"; then
        pass "$what"
    else
        fail "$what" "timed out after $seconds s: $*" "$("$@" 2>&1 || true)"
    fi
}

# check_equal EXPECTED ACTUAL DESCRIPTION
check_equal() {
    if [ "$1" = "$2" ]; then
        pass "$3"
    else
        fail "$3" "expected:" "$1" "found:" "$2"
    fi
}

# within SECONDS COMMAND…: retries the command until it succeeds or the timeout expires.
within() {
    local end=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 0.1
    done
}

not() {
    ! "$@"
}

pass() { # DESCRIPTION
    echo "ok     $1"
    echo "pass $1" >>"$WORK/results"
}

fail() { # DESCRIPTION LINES…
    echo "FAILED $1"
    echo "fail $1" >>"$WORK/results"
    shift
    printf '%s\n' "$@" | tail -n 30 | sed 's/^/       | /'
}

# Records a measurement for the final summary.
figure() { # TEXT
    echo "       $1"
    echo "$1" >>"$WORK/figures"
}
