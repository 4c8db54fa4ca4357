# Runs the commands from a page in docs/ in a terminal on a test host.

# shellcheck source=host.sh
. lib/host.sh

blocks=$WORK/blocks-$$

# Writes the shell blocks of a page, or of one of its sections, to files numbered from 01.
read_blocks() { # PAGE [SECTION]
    mkdir "$blocks"
    awk -v dir="$blocks" -v section="${2-}" '
        /^## /         { wanted = section == "" || $0 == "## " section }
        /^```$/        { inside = 0 }
        inside         { print >file }
        /^```sh$/ && wanted { inside = 1; file = sprintf("%s/%02d", dir, ++count) }
    ' "../../docs/$1"
}

# Runs a block in an interactive bash with history expansion, and responds to its prompts.
run_block() { # BLOCK RESPONSES…
    { echo 'set -o history -H' && cat "$1"; } >"$host_root/root/block"
    shift
    { (($# == 0)) || printf '%s\n' "$@"; } |
        in_host script --quiet --return --command 'cd && bash --norc -i +m -euo pipefail block' /dev/null
}
