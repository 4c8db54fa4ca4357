"""Prepares a server with something of everything, and runs schemathesis against it."""

import argparse
import base64
import json
import os
import ssl
import subprocess
import sys
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path

from servers import Server

CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
# These remove what other operations need, so they run last.
DESTRUCTIVE = ("^(deleteSubcluster|setConflict|clearConflict|rejectProposal|removeNode|removeAccount"
               "|revokeToken|revokeJoinTokens)$")
# It would lock out the account that sends the requests.
LOCKS_OUT = "changeOwnPassword"
# These need another server, a node's key, a second approver, an old key or a git client, and schemathesis skips the
# document's own URL. Every other operation must succeed at least once, or its response was never validated.
MAY_NEVER_SUCCEED = {"admitMember", "removeMember", "pinLeader", "unpinLeader", "registerNodeKey", "approveProposal",
                     "destroySecretKey", "undeleteSubcluster", "gitFetch", "gitPush", "previewPush", "getOpenApi"}
# The server answers a method that it does not know with 501, as HTTP requires.
CONFIG = '[phases.coverage]\nunexpected-methods = ["GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"]\n'


def send(server, method, path, body=None):
    credentials = base64.b64encode(f"admin:{server.passwords['admin']}".encode()).decode()
    headers = {"Authorization": f"Basic {credentials}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"https://{server.address}{path}", data, headers, method=method)
    with urllib.request.urlopen(request, context=ssl.create_default_context(cafile=server.certificate)) as response:
        return json.load(response)


def prepare(server):
    """Returns the name of an existing object for each path parameter."""

    def commit(subcluster, path, content, **more):
        revision = send(server, "GET", f"/subclusters/{subcluster}")["revision"]
        body = {"expected_revision": revision, "message": "Change", **more}
        body["changes"] = [{"action": "write", "path": path, "content": content}]
        return send(server, "POST", f"/subclusters/{subcluster}/commits", body)

    for account in "monitoring", "spare":
        server.add_account(account, "reader")
    live = commit("default", "default/a.conf", "Max_Retries = 5\n")
    server.report("mta1", live["commit"])
    commit("global", "ecconfigd.conf", 'rollout { waves = ( "50%" ) }\n')
    commit("default", "default/a.conf", "Max_Retries = 6\n")
    for subcluster in "spare", "unused":
        send(server, "PUT", f"/subclusters/{subcluster}")
    tomorrow = time.strftime("%FT%TZ", time.gmtime(time.time() + 86400))
    commit("default", "default/c.conf", "# c\n", options=[f"at={tomorrow}"])
    send(server, "POST", "/join-tokens", {"node": "mta1"})
    return {
        "subcluster": "default",
        "branch": "boot",
        "path": "default/a.conf",
        "node": "mta1",
        "account": "spare",
        "proposal": commit("default", "default/b.conf", "# b\n", propose=True)["proposal"],
        "token": send(server, "POST", "/tokens", {"name": "spare"})["id"],
        "recipient": send(server, "POST", "/subclusters/default/secret-keys", {"replaces": None})["recipient"],
    }


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--seed", default="1")
    parser.add_argument("--examples", default="50", help="random requests per operation")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        server = Server(stack.callback)
        succeeded, config = server.root / "succeeded", server.root / "schemathesis.toml"
        config.write_text(CONFIG)
        environment = {**os.environ, "SCHEMATHESIS_HOOKS": "hooks", "NAMES": json.dumps(prepare(server)),
                       "SUCCEEDED": str(succeeded)}

        def run(account, *selection):
            print(f"== as {account}: {' '.join(selection)}", flush=True)
            quick = "examples,fuzzing" if account == "admin" else "examples"
            command = [Path(sys.executable).with_name("schemathesis"), "--config-file", config, "run",
                       f"https://{server.address}/openapi.json", "--auth", f"{account}:{server.passwords[account]}",
                       "--tls-verify", server.certificate, "--checks", CHECKS, "--seed", arguments.seed,
                       "--phases", quick if arguments.quick else "examples,coverage,fuzzing",
                       "--max-examples", "1" if arguments.quick else arguments.examples,
                       "--generation-database", "none",
                       "--generation-with-security-parameters", "false", "--suppress-health-check", "all",
                       "--warnings", "off", "--continue-on-failure", *selection]
            heads = [head for head in send(server, "GET", "/subclusters") if head["name"] == "default"]
            head = json.dumps(heads[0] if heads else {})
            return subprocess.run(command, env={**environment, "HEAD": head}, cwd=server.root).returncode

        codes = [
            run("monitoring", "--exclude-operation-id", LOCKS_OUT),
            run("admin", "--exclude-operation-id-regex", f"{DESTRUCTIVE}|{LOCKS_OUT}"),
        ]
        send(server, "POST", "/join-tokens", {"node": "mta3"})
        codes += [
            run("admin", "--include-operation-id-regex", DESTRUCTIVE),
            run("monitoring", "--include-operation-id", LOCKS_OUT),
        ]
        paths = json.loads((Path(__file__).parents[2] / "docs/openapi.json").read_text())["paths"]
        operations = {operation["operationId"] for path in paths.values() for operation in path.values()}
        problems = [f"{name} never succeeded"
                    for name in sorted(operations - MAY_NEVER_SUCCEED - set(succeeded.read_text().split()))]
        problems += [line for line in (server.root / "log").read_text(errors="replace").splitlines() if "panicked" in line]
        if server.child.poll() is not None:
            problems.append("the server has exited")
        for problem in problems:
            print(f"ERROR: {problem}")
        return int(any(codes) or bool(problems))


sys.exit(main())
