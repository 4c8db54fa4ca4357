"""A site of 2,000 files that the nodes really read: the main file includes each one, or loads it as a script."""

BINDINGS = 1000
DOMAINS = 500
NODES = 200
PATHWAYS = 200
SCRIPTS = 99
CHANGED = "default/domains.d/d1.conf"


def change(connections):
    """Changes one value that applies to every node. Returns {path: text}."""
    return {CHANGED: _domain(1, connections)}


def check_is_validated(clone):
    """Fails unless the server reports a problem that it can only find by following the includes."""
    original = (clone.directory / CHANGED).read_text()
    clone.commit({CHANGED: original + _domain(0, connections=4)})
    clone.push()
    if "conflicting-value" not in clone.clients.stderr:
        raise RuntimeError(f"the server did not compare {CHANGED} with the other files:\n{clone.clients.stderr}")
    clone.commit({CHANGED: original})
    clone.push()


def _domain(number, connections=5):
    name = f"/(^|[.])d{number}[.]example$/" if number % 10 == 9 else f"d{number}.example"
    return (
        f'Domain "{name}" {{\n  Max_Outbound_Connections = {connections}\n  Max_Deliveries_Per_Connection = 50\n'
        f'  Outbound_Throttle_Messages = "{100 + number}/60"\n  Retry_Interval = 600\n}}\n'
    )


def files(divisor=1):
    """Yields the path and text of each file. `divisor` shrinks the site."""
    bindings = max(2, BINDINGS // divisor)
    domains = max(2, DOMAINS // divisor)
    scripts = SCRIPTS // divisor
    script_stanzas = "".join(f'  script "s{number}" {{ source = "lua.s{number}" }}\n' for number in range(scripts))
    yield "default/ecelerity.conf", (
        'Max_Outbound_Connections = 20\nRelay_Hosts = ( "10.0.0.0/8" )\nESMTP_Listener { Listen ":25" { } }\n'
        f'scriptlet "scriptlet" {{\n{script_stanzas}}}\n'
        'include "pathways.d"\ninclude "bindings.d"\ninclude "domains.d"\ninclude "node.conf"\n'
    )
    for number in range(bindings):
        yield f"default/bindings.d/b{number}.conf", (
            f'Binding_Group "g{number % 20}" {{\n  Binding "b{number}" {{\n'
            f'    Bind_Address = "10.1.{number // 250}.{number % 250 + 1}"\n'
            f'    EHLO_Hostname = "b{number}.example.com"\n    Message_Expiration = 86400\n'
            f'    Domain "d{number % domains // 10 * 10}.example" {{ Max_Outbound_Connections = 2 }}\n  }}\n}}\n'
        )
    for number in range(domains):
        yield f"default/domains.d/d{number}.conf", _domain(number)
    for number in range(PATHWAYS // divisor):
        yield f"default/pathways.d/p{number}.conf", (
            f'Pathway "p{number}" {{ Relay_Hosts = ( "10.2.{number}.0/24" ) }}\n'
            f'ESMTP_Listener {{ Listen ":25" {{ Peer "10.2.{number}.0/24" {{ Pathway = "p{number}" }} }} }}\n'
        )
    for number in range(scripts):
        yield f"default/lua/s{number}.lua", (
            f'require("msys.core")\nlocal policy = {{}}\nfunction policy:validate_set_binding(msg)\n'
            f'  if msg:header("X-Customer")[1] == "{number}" then msg:binding("b{number}") end\n'
            f'  return msys.core.VALIDATE_CONT\nend\nmsys.registerModule("s{number}", policy)\n'
        )
    for number in range(max(2, NODES // divisor)):
        yield f"mta{number}/node.conf", f'Hostname = "mta{number}.example.com"\nServer_Max_Outbound_Connections = {5000 + number}\n'
