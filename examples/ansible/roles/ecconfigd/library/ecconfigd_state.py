#!/usr/bin/python
"""Reports what a server stores and which cluster it belongs to. The package need not be installed."""

import base64
import glob
import hashlib
import json
import os
import re
import socket

from ansible.module_utils.basic import AnsibleModule

PROGRAM = "/opt/msys/ecelerity/sbin/ecconfigd"
STATE = "/var/ecconfigd/"


def read(path):
    if not os.path.exists(path):
        return ""
    with open(path) as file:
        return file.read()


def own_name():
    names = re.findall(r"(?m)^\s*node_name *= *(\S+)", read("/opt/msys/ecelerity/etc/cluster.boot"))
    return (names[-1] if names else socket.gethostname()).lower()


def own_key(module):
    """The key pin, which survives a renewal of the certificate."""
    certificate = STATE + "apache/server.crt"
    if not os.path.exists(certificate):
        return None
    pem = module.run_command(["openssl", "x509", "-noout", "-pubkey", "-in", certificate], check_rc=True)[1]
    digest = hashlib.sha256(base64.b64decode(pem.split("-----")[2])).digest()
    return "sha256//" + base64.b64encode(digest).decode()


def query(module, field, *arguments):
    if not os.path.exists(PROGRAM):
        module.fail_json(msg=STATE + " has data, but the package is missing. Install it and start the server.")
    _, output, error = module.run_command([PROGRAM] + list(arguments) + ["--format", "json"])
    response = json.loads(output or "{}")
    # The exit code is no use, because `members` also fails if another member is down.
    if field not in response:
        module.fail_json(msg=error)
    return response


def has_data(module):
    """Whether a standalone server has more than its first start creates."""
    if not glob.glob(STATE + "repo/*"):
        return False
    subclusters = query(module, "subclusters", "verify", STATE)["subclusters"]
    revisions = {name: subcluster["revision"] for name, subcluster in subclusters.items()}
    return revisions != {"default": 1, "global": 1} or os.path.exists(STATE + "node-keys")


def main():
    module = AnsibleModule(argument_spec={}, supports_check_mode=True)
    # Unlike `members`, this file shows the new cluster between `eccfg join` and the restart.
    joined = json.loads(read(STATE + "cluster-members") or "{}").get("members", [])
    live = query(module, "members", "members") if joined else {"members": [], "admitted": []}
    module.exit_json(
        name=own_name(),
        key=own_key(module),
        joined=joined,
        members=live["members"],
        admitted=live["admitted"],
        has_data=bool(joined) or has_data(module),
    )


if __name__ == "__main__":
    main()
