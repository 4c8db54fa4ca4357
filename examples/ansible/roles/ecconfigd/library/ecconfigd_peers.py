#!/usr/bin/python
"""Adds the missing peers to global/msgc_server.conf. The file also configures Momentum, so the rest is kept."""

import io
import os
import re

from ansible.module_utils.basic import AnsibleModule

ECCFG = "/opt/msys/ecelerity/bin/eccfg"
STRING = r'"(?:\\.|[^"\\])*"' + r"|'(?:\\.|[^'\\])*'"


def blank_comments(text):
    """Keeps all offsets. Strings are matched because they may contain comment characters."""
    pattern = r"(?s)(%s)|#[^\n]*|/\*.*?\*/" % STRING
    return re.sub(pattern, lambda match: match.group(1) or " " * len(match.group()), text)


def is_same_host(one, other):
    return one in (other, other.split(".")[0]) or other == one.split(".")[0]


def add_peers(text, peers):
    """Returns None if there is no list to add them to."""
    lists = list(re.finditer(r"(?i)\bpeers\s*=\s*\[((?:%s|[^]'\"])*)]" % STRING, blank_comments(text)))
    if not lists:
        return None
    entries = " ".join(match.group(1) for match in lists).lower()
    listed = re.findall(r"([\w.-]+)['\"]?\s*=", entries)
    missing = [name for name in sorted(peers) if not any(is_same_host(name, other) for other in listed)]
    before, after = text[: lists[0].start(1)], text[lists[0].start(1) :]
    if listed == ["localhost"]:
        # The template's placeholder.
        after = after.replace('\n    localhost = "127.0.0.1"', "", 1)
    return before + "".join('\n    %s = "%s"' % (name, peers[name]) for name in missing) + after


def main():
    module = AnsibleModule(
        argument_spec={"peers": {"type": "dict", "required": True}, "password": {"required": True, "no_log": True}}
    )
    peers = module.params["peers"]
    login = {"ECCFG_USERNAME": "admin", "ECCFG_PASSWORD": module.params["password"]}
    checkout = os.path.join(module.tmpdir, "global")
    path = os.path.join(checkout, "msgc_server.conf")

    def eccfg(*arguments):
        module.run_command([ECCFG] + list(arguments), environ_update=login, check_rc=True)

    eccfg("checkout", "--server", "localhost", "global", checkout)
    old = ""
    if os.path.exists(path):
        with io.open(path, encoding="latin-1", newline="") as file:
            old = file.read()
    new = add_peers(old, peers)
    if new is None:
        module.fail_json(msg="global/msgc_server.conf has no `peers = [ ... ]`. Commit one that lists the mail nodes.")
    if new != old:
        with io.open(path, "w", encoding="latin-1", newline="") as file:
            file.write(new)
        eccfg("commit", "--wc", checkout, "--message", "List the servers " + " and ".join(sorted(peers)))
    module.exit_json(changed=new != old)


if __name__ == "__main__":
    main()
