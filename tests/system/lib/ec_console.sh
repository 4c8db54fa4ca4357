#!/bin/sh
# A fake mail server console. It records each command with its user, and prints a configuration.
server=/opt/msys/ecelerity/server
[ -e "$1" ] || { echo "nothing is listening on $1" >&2 && exit 1; }
echo "$(id -un): $*" >>"$server/commands"
[ ! -e "$server/hangs" ] || { echo "the mail server is not responding" >&2 && exit 3; }
# `config show` omits nested scopes, and `config showrecurse` prints them.
case "$2 $3" in
    "config show") sed 's/{.*}/{ ... }/' "$server/running" ;;
    "config showrecurse") cat "$server/running" ;;
esac
