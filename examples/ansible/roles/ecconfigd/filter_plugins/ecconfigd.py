"""Decides from the results of the module ecconfigd_state whether the role may proceed."""

import json


def keys(members):
    return [member["key"] for member in members]


def describe(servers):
    def state(server):
        if server["joined"]:
            return "joined the cluster of " + ", ".join(sorted(member["name"] for member in server["joined"]))
        return "standalone, with its own data" if server["has_data"] else "no data (new or reinstalled)"

    return [f"  {host}: {state(server)}" for host, server in servers.items()]


def agrees(server, primary):
    """Each must know the other's key. Names prove nothing, because a reinstalled server keeps its name."""
    return primary["key"] in keys(server["joined"]) and server["key"] in keys(primary["members"] + primary["admitted"])


def has_lost_majority(member, servers):
    empty = [server["name"] for server in servers.values() if not server["has_data"]]
    voters = [other["name"] for other in member["members"] if other["role"] != "learner"]
    return voters and 2 * sum(name in empty for name in voters) >= len(voters)


def problem(servers, primary_host, primary_address, play_hosts):
    """Returns the lines of an error message, or an empty list."""
    if primary_host not in servers:
        return [f"error: ecconfigd_primary is {primary_host}, which is not in the group ecconfigd_servers"]
    for host, server in servers.items():
        if "has_data" not in server:
            return [
                f"error: cannot determine which cluster {host} belongs to",
                "  " + server.get("msg", "").split("\nhint: ")[0].replace("error: ", "", 1).strip(),
                f"hint: if the server is stopped, run `systemctl start ecconfigd` on {host}",
                f"hint: if {host} is lost, remove it from the inventory",
            ]

    primary = servers[primary_host]
    for host, server in servers.items():
        if host == primary_host or not server["has_data"] or agrees(server, primary):
            continue
        lines = [
            f"error: {host} and the primary server {primary_host} are not in the same cluster",
            *describe(servers),
            f"hint: if {host} has the site's configuration, run again with `--extra-vars ecconfigd_primary={host}`",
        ]
        if primary["has_data"]:
            lines.append(
                f"hint: to replace the data of {host} with that of {primary_host}, run "
                f"`/opt/msys/ecelerity/bin/eccfg join --username admin --fingerprint {primary['key']} "
                f"{primary_address}` on {host}, then the playbook"
            )
        return lines

    if has_lost_majority(primary, servers):
        return [
            f"error: the cluster of {primary_host} has lost its majority, so no server can join it",
            *describe(servers),
            "hint: if the old disks can never come back, run `systemctl stop ecconfigd.socket ecconfigd.service && "
            "/opt/msys/ecelerity/sbin/ecconfigd recover --force-new-cluster && systemctl start ecconfigd` "
            "on the member with the newest data, then the playbook",
        ]
    if not primary["key"] and primary_host not in play_hosts:
        return [f"error: the primary server {primary_host} is not set up", "hint: run again without `--limit`"]
    return []


def is_healthy(output, key):
    """Whether the output of `ecconfigd members` shows that the member with this key responds and is not impaired."""
    members = json.loads(output or "{}").get("members", [])
    status = {member["key"]: member["standing"] for member in members}.get(key)
    return bool(status) and not status.get("impairment")


class FilterModule:
    def filters(self):
        return {"ecconfigd_problem": problem, "ecconfigd_is_healthy": is_healthy}
