"""A server for a single benchmark, with a client that commits to it."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import content
import histories
from clients import Clients
from peers.ecconfigd import Ecconfigd


class DedicatedServer:
    """Starts with the content for `scale` in each subcluster. Its files are deleted when the `with` block ends."""

    def __init__(self, bench, scale, subclusters=1):
        self.bench = bench
        self.files = next(content.revisions(scale))
        self.source = bench.new_directory()
        histories.git(self.source, scale)
        self.server = bench.add(Ecconfigd(Path(tempfile.mkdtemp(dir=bench.directory)), bench.programs, self.source))
        if subclusters > 1:
            self.server.process.stop()
            for number in range(1, subclusters):
                copy = self.server.repository.with_name(f"subcluster{number}")
                shutil.copytree(self.source, copy, ignore=shutil.ignore_patterns("hooks"))
            self.server.start()
        self.clients = Clients(bench.new_directory(), self.server.certificates / "server.crt")
        # Keep the slow first password check out of the measurements.
        self.get("/config/")
        self.wait_until_idle()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.bench.stop(self.server)
        shutil.rmtree(self.server.directory)
        shutil.rmtree(self.source)

    def wait_until_idle(self):
        self.server.process.wait_until_idle(seconds=0.2, timeout=20)

    def get(self, path):
        """Milliseconds from sending the request to the end of the response."""
        server = self.server
        self.clients.run("curl", "--silent", "--show-error", "--fail", "--cacert", server.certificates / "server.crt",
                         "--user", server.account, "--output", "/dev/null", "--write-out",
                         "%{time_pretransfer} %{time_total}", f"https://localhost:{server.port}{path}")
        sent, received = map(float, self.clients.stdout.split())
        return (received - sent) * 1e3

    def edited(self, paths):
        """Appends a line to each file and returns {path: content}."""
        for path in paths:
            self.files[path] += b"# changed\n"
        return {path: self.files[path] for path in paths}

    def push(self, files):
        """Commits {path: content}. Returns the duration of `git push` in milliseconds."""
        stream = [b"commit refs/heads/boot\ncommitter bench <bench@localhost> now\ndata 6\nChange\nfrom refs/heads/boot^0\n"]
        stream += [b"M 100644 inline %s\ndata %d\n%s\n" % (path.encode(), len(data), data) for path, data in files.items()]
        subprocess.run(["git", "-C", self.source, "fast-import", "--quiet", "--date-format=now"],
                       input=b"".join(stream), check=True)
        return self.clients.git("push", "--quiet", self.server.clone_url(), "boot", cwd=self.source) * 1e3

    def clone(self, directory):
        """Returns the duration of `git clone --bare` in milliseconds."""
        return self.clients.git("clone", "--quiet", "--bare", self.server.clone_url(), directory) * 1e3
