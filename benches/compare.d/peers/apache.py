"""Apache with Subversion or git http-backend. It requires no login, which works in its favor."""

import os
import shutil
import subprocess
from pathlib import Path

from ports import free_port, wait_for
from process import Process

MODULES = Path("/usr/lib/apache2/modules")
COMMON = ["mpm_event", "authn_core", "authz_core", "socache_shmcb", "ssl", "env", "setenvif"]


class Apache:
    """One instance with one application."""

    def __init__(self, directory, certificates, modules, application):
        self.root = directory
        self.port = free_port()
        self.certificates = certificates
        configuration = directory / "apache.conf"
        configuration.write_text(self._configuration(COMMON + modules) + application)
        if os.geteuid() == 0:
            # Apache's workers refuse to run as root.
            subprocess.run(["chown", "-R", "www-data", directory], check=True)
        command = ["apache2", "-f", configuration, "-DFOREGROUND"]
        environment = {**os.environ, "HOME": str(directory)}
        self.process = Process(command, directory / "apache.log", env=environment)
        wait_for(self.port, self.process)

    def _configuration(self, modules):
        load = "".join(f"LoadModule {name}_module {MODULES}/mod_{name}.so\n" for name in modules)
        is_root = os.geteuid() == 0
        user, group = ("www-data",) * 2 if is_root else (f"#{os.geteuid()}", f"#{os.getegid()}")
        return load + f"""
ServerRoot {self.root}
ServerName localhost
Listen 127.0.0.1:{self.port}
PidFile {self.root}/apache.pid
ErrorLog {self.root}/apache.log
User {user}
Group {group}
# Either process must be able to serve all nodes, because one whose threads are all busy closes its
# keep-alive connections. The number of processes is fixed.
StartServers 2
ServerLimit 2
ThreadLimit 256
ThreadsPerChild 256
MaxRequestWorkers 512
MinSpareThreads 1
MaxSpareThreads 512
MaxKeepAliveRequests 0
KeepAliveTimeout 60
SSLEngine on
SSLCertificateFile {self.certificates}/server.crt
SSLCertificateKeyFile {self.certificates}/server.key
"""


class Svn(Apache):
    """mod_dav_svn, with caches large enough for the entire repository."""

    name = "mod_dav_svn"

    def __init__(self, directory, certificates, history):
        directory = directory / "svn"
        directory.mkdir()
        shutil.copytree(history, directory / "repository")
        super().__init__(directory, certificates, ["dav", "dav_svn"], f"""
SVNInMemoryCacheSize 65536
<Location /svn>
    DAV svn
    SVNPath {directory}/repository
    SVNAllowBulkUpdates Prefer
    SVNCacheTextDeltas On
    SVNCacheFullTexts On
    SVNCacheRevProps On
</Location>
""")
        self.url = f"https://localhost:{self.port}/svn"


class HttpBackend(Apache):
    """git http-backend, configured to sync pushes before it responds. mod_cgid is faster than mod_cgi."""

    name = "git http-backend"

    def __init__(self, directory, certificates, history):
        directory = directory / "git"
        directory.mkdir(parents=True)
        self.repository = directory / "default"
        shutil.copytree(history, self.repository)
        for setting in ["http.receivepack=true", "core.fsync=all", "core.fsyncMethod=fsync"]:
            subprocess.run(["git", "-C", self.repository, "config", *setting.split("=")], check=True)
        program = subprocess.check_output(["git", "--exec-path"], text=True).strip()
        super().__init__(directory, certificates, ["cgid", "alias"], f"""
ScriptSock {directory}/cgid
SetEnv GIT_PROJECT_ROOT {directory}
SetEnv GIT_HTTP_EXPORT_ALL
SetEnvIf Git-Protocol ".*" GIT_PROTOCOL=$0
ScriptAlias /git/ {program}/git-http-backend/
""")
        self.url = f"https://localhost:{self.port}/git/default"

    def clone_url(self):
        return self.url
