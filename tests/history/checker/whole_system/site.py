"""The servers and nodes under test, and the ways in which their users reach them."""

import base64
import collections
import functools
import itertools
import json
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import hosts
from client import LONG_TIMEOUT
from connection import NoResponse
from history import OK, REJECTED, UNKNOWN
from member import PORT

from . import daemons, markers, service
from .mail_node import MailNode
from .markers import GLOBAL
from .transcript import Transcript

# The number of nodes in each subcluster. With configured waves, the first node is the canary.
SUBCLUSTERS = {"east": 3, "west": 2, "staging": 3, "edge": 2}
WITH_WAVES = ["east", "west"]
WITH_DEFAULT_PLAN = "staging"
DIRECT = "edge"
ON_TIMERS = ["east2", "west0", "staging2", "edge1"]
WITHOUT_RESTART_COMMAND = ["east1", "west0", "staging1", "edge0"]
# All their nodes have a service beside the mail server, so that a change that kills it is bad on each of them.
WITH_SERVICE = ["west", "edge"]
WITHOUT_SERVICE_RESTART = ["west0", "edge1"]
# Seconds.
BAKE = 1
COMMAND_TIMEOUT = 90
# Files whose names begin with this need approval, and so do the settings.
GUARDED = "guarded"
CONFIRM = 4
SETTINGS = f"""nodes {{ confirm = {CONFIRM} }}
group "canary" {{ nodes = ( "*0" ) }}
rollout "east" {{ freeze = no  waves = ( "canary" "50%" )  bake = {BAKE} }}
rollout "west" {{ freeze = no  waves = ( "canary" )  bake = {BAKE} }}
rollout "staging" {{ freeze = no  bake = {BAKE} }}
rollout "edge" {{ freeze = no  waves = ( )  bake = {BAKE} }}
approval {{ paths = ( "*/{GUARDED}*" ) }}
"""
REVIEWER = ("reviewer", "four unrelated words of history")
# Part of every secret.
PLAINTEXT = "plaintext-of-a-secret"


class Site:
    """Each method that takes a Request sends it, and returns it with its outcome."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.members = cluster.members
        self.directory = cluster.directory
        self.transcript = Transcript()
        # For the names of changes and tokens.
        self.numbers = itertools.count(1)
        # The latest backup of each member.
        self.backups = {}
        # The markers that were written on each node, by its name. A reload loads them whether or not they are committed.
        self.edits = collections.defaultdict(frozenset)
        # Whether operators let rollouts finish. Otherwise they mostly replace their candidates.
        self.is_calm = False
        # From when the servers apply the rules of cluster format 2. An upgrade reaches that only at its end.
        self.safe_defaults_since = 0
        # Whether some of the programs may be those of the previous version.
        self.is_upgrade = False
        # The markers in the files of services. The mail server reads them too, so that its load identifies the release.
        self.service_markers = set()
        self.last_histories = None
        self.nodes = []
        for subcluster, count in SUBCLUSTERS.items():
            for name in (f"{subcluster}{index}" for index in range(count)):
                is_watching = name not in ON_TIMERS
                can_restart = name not in WITHOUT_RESTART_COMMAND
                self.nodes.append(MailNode(len(self.nodes), name, subcluster, is_watching, can_restart, cluster))
        for node in self.nodes:
            if node.subcluster in WITH_SERVICE:
                await_start = functools.partial(daemons.await_tested_files, self, node)
                node.add_service(node.name not in WITHOUT_SERVICE_RESTART, await_start)

    def __getstate__(self) -> dict:
        """What tests/history/recheck needs."""
        state = {name: value for name, value in vars(self).items() if name not in ("cluster", "members", "numbers")}
        return state | {"backups": {member.name: file for member, file in self.backups.items()}}

    def create(self, further_settings=""):
        first = self.members[0]
        hosts.create_for_nodes(len(self.nodes), len(self.members))
        for subcluster in SUBCLUSTERS:
            require(self.api(self.begin("setup"), first, "PUT", f"/subclusters/{subcluster}"))
            # A node does not return to nothing but samples, so it would have nothing to revert to.
            change = {"action": "write", "path": "default/common.conf", "content": "# The site's own file.\n"}
            body = {"expected_revision": 1, "message": "Add the site's files", "changes": [change]}
            if subcluster in WITH_SERVICE:
                body["changes"].append(change | {"path": f"default/{service.FIRST_FILE}", "content": service.FIRST_CONTENT})
            require(self.api(self.begin("setup"), first, "POST", f"/subclusters/{subcluster}/commits", body))
        name, password = REVIEWER
        account = {"name": name, "role": "administrator", "password": password}
        require(self.api(self.begin("setup"), first, "POST", "/accounts", account))
        # Until the reviewer has set its own password, it counts as the administrator who created it.
        require(self.api(self.begin("setup"), first, "PUT", "/password", {"password": password}, REVIEWER))
        self.cluster.commit_global("ecconfigd.conf", SETTINGS + further_settings)
        self.log_in()
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(self._bootstrap, self.nodes))

    def _bootstrap(self, node):
        node.listen()
        server = server_arguments(self.members[node.number % len(self.members)])
        names = ["--clustername", node.subcluster, "--node-name", node.name]
        require(self.on_node(self.begin("setup"), node, "bootstrap", *names, *server))
        if node.service:
            node.service.set_up()
            require(self.on_node(self.begin("setup"), node, "adopt", service.NAME))
            require(self.on_node(self.begin("setup"), node, "pull"))
        node.heal()

    def log_in(self):
        """Sets up one laptop for each member."""
        for member in self.members:
            shutil.rmtree(self._home(member), ignore_errors=True)
            self._home(member).mkdir()
            require(self.on_laptop(self.begin("setup"), member, *self.admin, "login", *server_arguments(member)))

    def _home(self, member):
        return self.directory / f"laptop{member.number}"

    @property
    def admin(self):
        return ["--username", "admin", "--password", self.cluster.password]

    def nodes_of(self, subcluster):
        return [node for node in self.nodes if node.subcluster == subcluster]

    def phases(self, node: MailNode) -> list[daemons.Phase]:
        return daemons.phases(node, self.edits[node.name], frozenset(self.service_markers))

    def begin(self, *args, **details):
        return self.transcript.begin(*args, **details)

    def api(self, request, member, method, path, body=None, login=None):
        request.command = f"{method} {member.name}{path}"
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        if login:
            headers["Authorization"] = "Basic " + base64.b64encode(":".join(login).encode()).decode()
        timeout = 3 if method == "GET" else LONG_TIMEOUT
        try:
            status, content = self.cluster.request(member.number, method, path, timeout, body and json.dumps(body), headers)
        except NoResponse as error:
            return request.finish(UNKNOWN if error.sent else REJECTED, {"detail": str(error)})
        if b"malformed request" in content:
            raise RuntimeError(f"{request.command}: {content}")
        is_file = status == 200 and path.startswith("/config/")
        response = {"content": content.decode()} if is_file else json.loads(content)
        return request.finish(OK if status < 300 else _outcome_of(response), response)

    def get(self, kind, member, path, subcluster=None):
        """Returns the response, or None if the request fails."""
        request = self.api(self.begin(kind, subcluster), member, "GET", path)
        return request.response if request.is_ok else None

    def rollout(self, member, subcluster):
        return self.get("rollout status", member, f"/subclusters/{subcluster}/rollout?consistent", subcluster)

    def on_laptop(self, request, member, *arguments, directory=None):
        environment = hosts.ENVIRONMENT | {"HOME": self._home(member)}
        # A login ends the previous one from the same host name.
        rename = f'echo laptop{member.number} >/proc/sys/kernel/hostname && exec "$@"'
        program = ["unshare", "--uts", "sh", "-c", rename, "sh", member.binaries / "eccfg"]
        return _run(request, f"laptop of {member.name}", program, arguments, environment, directory or self._home(member))

    def on_node(self, request, node, *arguments):
        return _run(request, node.name, [*node.eccfg, *self.admin], arguments, node.environment, node.root)

    def on_server(self, request, member, name, *arguments):
        program = [*hosts.at(member.number), member.binaries / name, "--root", member.root]
        return _run(request, member.name, program, arguments, hosts.ENVIRONMENT, member.root)

    def url(self, member, repository):
        return f"https://admin:{self.cluster.password}@{hosts.client_address(member.number)}:{PORT}/config/{repository}"

    def histories(self):
        """Returns {repository: {number: Revision}}, as git clones them."""
        histories = {}
        clone = self.directory / "clone"
        for repository in [*SUBCLUSTERS, GLOBAL]:
            shutil.rmtree(clone, ignore_errors=True)
            git("clone", "--bare", self.url(self.members[0], repository), clone, check=True)
            histories[repository] = markers.parse_log(git("-C", clone, *markers.LOG_ARGUMENTS, check=True).stdout)
        self.last_histories = histories
        return histories


def server_arguments(member):
    return ["--fingerprint", member.fingerprint(), f"{hosts.address(member.number)}:{PORT}"]


def require(request):
    if not request.is_ok:
        raise RuntimeError(f"{request} has failed without any fault: {request.response}")
    return request


def git(*arguments, check=False):
    options = ["-c", "http.sslVerify=false", "-c", "user.name=postmaster", "-c", "user.email=postmaster@example.com"]
    return subprocess.run(["git", *options, *arguments], env=hosts.ENVIRONMENT, stdin=subprocess.DEVNULL, check=check,
                          capture_output=True, text=True, errors="replace", timeout=COMMAND_TIMEOUT)


def _run(request, where, program, arguments, environment, directory):
    request.command = f"{where}: {' '.join(map(str, arguments))}"
    result = subprocess.run([*program, *map(str, arguments), "--format", "json"], env=environment, cwd=directory,
                            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_TIMEOUT)
    if result.returncode < 0:
        return request.finish(UNKNOWN, {"signal": -result.returncode})
    if not result.stdout or "for usage, run" in result.stderr:
        raise RuntimeError(f"{request.command} exited with status {result.returncode}: {result.stderr}")
    response = json.loads(result.stdout) | {"stderr": result.stderr}
    has_failed = "error" in response and not response.get("changed")
    return request.finish(_outcome_of(response["error"]) if has_failed else OK, response)


def _outcome_of(error):
    """Users are promised that every other error means that nothing was changed."""
    return UNKNOWN if error["code"] == "outcome-unknown" else REJECTED
