# Load generators. Each client logs one line per request to its own file, and exits when the file "stop"
# exists.

# shellcheck source=client.sh
. lib/client.sh

load_dir=$WORK/load-$$
load_url=$server/config/default/boot/default/large.conf
load_clients=()

# Starts eight clients: three keep-alive pollers, two that reconnect for every request, two that clone and
# one that commits.
load_start() {
    mkdir -p "$load_dir"
    git_admin clone --quiet "$(repository)" "$load_dir/working-copy"
    # Large enough that responses are in progress when the server stops.
    seq 50000 | tee "$load_dir/expected" >"$load_dir/working-copy/default/large.conf"
    commit "$load_dir/working-copy" default/counter.conf "change 0" 2>/dev/null
    load_client keep-alive-1 poll_keep_alive
    load_client keep-alive-2 poll_keep_alive
    load_client keep-alive-3 poll_keep_alive
    load_client new-connection-1 poll_reconnecting
    load_client new-connection-2 poll_reconnecting
    load_client clone-1 clone_often "$load_dir/clone-1"
    load_client clone-2 clone_often "$load_dir/clone-2"
    load_client commit commit_often
}

load_client() { # NAME FUNCTION…
    local name=$1
    shift
    "$@" >"$load_dir/$name.requests" 2>"$load_dir/$name.errors" &
    load_clients+=("$!")
}

load_stop() {
    : >"$load_dir/stop"
    wait "${load_clients[@]}"
}

load_is_running() {
    [ ! -e "$load_dir/stop" ]
}

# The line that curl prints after each transfer.
load_format='request %{http_code} %{exitcode} %{size_download} %{num_connects} %{time_total}\n'

# Sends fifty requests over one connection. If the server closes it during a request, curl retries
# silently, which only --verbose reveals.
poll_keep_alive() {
    local transfers=()
    for _ in {1..50}; do
        transfers+=(--output /dev/null "$load_url")
    done
    while load_is_running; do
        curl_as admin --verbose --write-out "$load_format" "${transfers[@]}" \
            2> >(grep -E 'Connection died|^curl: ' >&2) || true
    done
}

poll_reconnecting() {
    while load_is_running; do
        curl_as admin --write-out "$load_format" --output /dev/null "$load_url" || true
    done
}

clone_often() { # DIRECTORY
    while load_is_running; do
        rm -rf "$1"
        if git_admin clone --quiet "$(repository)" "$1" &&
            cmp "$1/default/large.conf" "$load_dir/expected"; then
            echo clone
        fi
    done
}

commit_often() {
    local number=0
    while load_is_running; do
        number=$((number + 1))
        ! commit "$load_dir/working-copy" default/counter.conf "change $number" 2>"$load_dir/push" ||
            { grep -q 'Committed revision' "$load_dir/push" && echo commit; } ||
            cat "$load_dir/push" >&2
    done
}

# Counts the successful operations of a KIND: request, clone or commit.
load_count() { # KIND
    cat "$load_dir"/*.requests | awk -v kind="$1" -v size="$(stat --format %s "$load_dir/expected")" '
        $1 == kind && (kind != "request" || $2 == 200 && $3 == 0 && $4 == size) { count++ }
        END { print count + 0 }'
}

# Prints all failures: wrong or truncated responses, and the clients' error messages.
load_failures() {
    awk -v size="$(stat --format %s "$load_dir/expected")" '
        $1 == "request" && ($2 != 200 || $3 != 0 || $4 != size) { print FILENAME ": " $0 }
        ' "$load_dir"/*.requests
    grep -Hv "$load_died" "$load_dir"/*.errors || true
}

# Keep-alive connections that were closed during a request. curl hides this by retrying.
load_died="Connection died, retrying"
load_retries() {
    grep -H "$load_died" "$load_dir"/*.errors || true
}

load_longest_s() {
    cat "$load_dir"/*.requests | awk '$1 == "request" && $6 > most { most = $6 } END { print most }'
}

# Records the clients' totals, and checks that nothing failed.
load_check() { # DESCRIPTION
    local requests clones commits failures failed retries again
    requests=$(load_count request)
    clones=$(load_count clone)
    commits=$(load_count commit)
    failures=$(load_failures)
    retries=$(load_retries)
    failed=$(load_failures | wc -l)
    again=$(load_retries | wc -l)
    figure "$1, 8 clients: $requests requests, $clones clones, $commits commits, $failed failures, \
$again retries, longest request $(load_longest_s) s"
    check_equal "" "$failures" "no request, clone or commit failed"
    check_equal "" "$retries" "no keep-alive connection was closed during a request"
    check "no request took longer than ten seconds" \
        awk -v longest="$(load_longest_s)" 'BEGIN { exit !(longest < 10) }'
    check "the clients generated load" [ "$requests" -gt 0 -a "$clones" -gt 0 -a "$commits" -gt 0 ]
    # The first revision is the template, the second the large file.
    check_equal "$((commits + 2))" \
        "$(git --git-dir "$(state_dir)/repo/default" -c safe.directory='*' rev-list --first-parent --count boot)" \
        "each acknowledged commit exists exactly once"
    # git fails if the server repacks while it is reading. Real corruption would persist.
    check_within 30 "git fsck finds no problems" git --git-dir "$(state_dir)/repo/default" \
        -c safe.directory='*' fsck --full --strict --no-dangling
}
