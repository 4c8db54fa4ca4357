"""Real client programs, configured only to trust the server's certificate."""

import os
import subprocess
import time


class Clients:
    def __init__(self, home, certificate):
        empty_ca_path = home / "no-authorities"
        empty_ca_path.mkdir(parents=True, exist_ok=True)
        self.environment = {
            **os.environ, "HOME": str(home), "LC_ALL": "C", "GIT_SSL_CAINFO": str(certificate),
            "GIT_CONFIG_NOSYSTEM": "1", "GIT_TERMINAL_PROMPT": "0", "ETCDCTL_API": "3",
            # Otherwise git would also load hundreds of system certificates for each connection.
            "GIT_SSL_CAPATH": str(empty_ca_path),
        }
        for name in ["CURL_CA_BUNDLE", "SSL_CERT_FILE"]:
            self.environment.pop(name, None)
        for setting in ["user.name=bench", "user.email=bench@localhost", "safe.directory=*"]:
            self.git("config", "--global", *setting.split("="))

    def run(self, *command, **options):
        """Returns the elapsed seconds, and stores the command's output in `stdout` and `stderr`."""
        started = time.monotonic()
        done = subprocess.run([str(word) for word in command], env=self.environment,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, **options)
        elapsed = time.monotonic() - started
        if done.returncode:
            raise RuntimeError(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
        self.stdout = done.stdout.strip()
        self.stderr = done.stderr
        return elapsed

    def git(self, *args, cwd=None):
        return self.run("git", *(["-C", cwd] if cwd else []), *args)

    def svn(self, *args):
        return self.run("svn", *args, "--non-interactive", "--no-auth-cache", "--quiet",
                        "--trust-server-cert-failures=unknown-ca,cn-mismatch,other")

    def id(self, name, cwd):
        self.git("rev-parse", name, cwd=cwd)
        return self.stdout
