"""An incident: a revision has failed on the canary, and another node has an uncommitted edit."""

import os

from servers import until

FILE = "default/relay.conf"
GOOD = """# Mail for the partner goes through their gateway.
Domain "example.com" {
  Gateway = "mx.example.com"
  Max_Outbound_Connections = 20
  Retry_Interval = 600
}
"""
BAD = GOOD.replace("mx.example", "relay.example").replace("Retry_Interval", "Retry_Intervall")


def set_up(server):
    """Revision 3 of default is the one that fails."""
    server.add_account("postmaster", "reader")
    server.configure('group "canary" { nodes = ( "mta1" ) }\nrollout "default" { waves = ( "canary" "50%" ) }')
    good = server.commit("default", {FILE: GOOD}, "Add the gateway for the partner")
    until("the rollout is complete", lambda: server.get("/subclusters/default/rollout")["state"] == "complete")
    for number in range(3, 13):
        server.report(f"mta{number}", good)
    for name in ("mta1", "mta2"):
        server.eccfg(server.root / name, "bootstrap", "--node-name", name, *server.trust())
    _file(server, "mta2").write_text(GOOD.replace("20", "2"))
    for name in ("mta1", "mta2"):
        _pull(server, name)
    server.commit("default", {FILE: BAD}, "Use the new gateway", "hostmaster")
    until("the canary rejects the revision", lambda: "reverted to revision" in _pull(server, "mta1"))
    until("the rollout stops", lambda: server.get("/subclusters/default/rollout")["state"] == "stopped")


def _file(server, node):
    return server.root / node / "opt/msys/ecelerity/etc/conf" / FILE


def _pull(server, node):
    console = server.root / "ec_console"
    console.write_text(f"#!/bin/sh\n! grep -q relay {_file(server, node)} || echo Reconfigure failed: unknown gateway\n")
    console.chmod(0o755)
    environment = {"PATH": f"{server.root}:{os.environ['PATH']}", "ECCFG_RELOAD": "ec_console config reload",
                   "ECCFG_HEALTH": "true", "ECCFG_PROBE": "off"}
    return server.eccfg(server.root / node, "pull", "--auto", code=None, env=environment)
