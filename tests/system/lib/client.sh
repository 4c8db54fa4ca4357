# Runs the real curl and git against the server in the test host.

server=https://localhost:2027

# The password that the first start generated.
password() { # ACCOUNT
    sed -n "s/^$1 //p" "$(state_dir)/initial-passwords"
}

# Runs curl as an account. Set PASSWORD if the initial password has changed.
curl_as() { # ACCOUNT ARGUMENTS…
    local account=$1
    shift
    in_host_network curl --silent --show-error --fail --max-time 60 \
        --cacert "$(state_dir)/apache/server.crt" \
        --user "$account:${PASSWORD:-$(password "$account")}" "$@"
}

live() {
    in_host_network curl --silent --show-error --fail --max-time 10 \
        --cacert "$(state_dir)/apache/server.crt" "${1:-$server}/livez"
}

# Before the first start there is no certificate to trust.
responds() {
    in_host_network curl --silent --show-error --fail --max-time 10 --insecure "$server/livez"
}

# Runs git as admin.
git_admin() { # ARGUMENTS…
    in_host_network env HOME="$WORK" GIT_CONFIG_NOSYSTEM=1 GIT_TERMINAL_PROMPT=0 \
        GIT_SSL_CAINFO="$(state_dir)/apache/server.crt" \
        GIT_AUTHOR_NAME=Admin GIT_AUTHOR_EMAIL=admin@example.com \
        GIT_COMMITTER_NAME=Admin GIT_COMMITTER_EMAIL=admin@example.com git "$@"
}

repository() { # [SUBCLUSTER]
    echo "https://admin:${PASSWORD:-$(password admin)}@localhost:2027/config/${1:-default}"
}

# Writes a file, commits all changes in the clone, and pushes them.
commit() { # CLONE FILE TEXT
    mkdir -p "$(dirname "$1/$2")"
    echo "$3" >"$1/$2"
    git_admin -C "$1" add .
    git_admin -C "$1" commit --quiet --message "$3"
    git_admin -C "$1" push
}
