"""The two servers: ecconfigd, and git's own programs behind a small HTTP server."""

import http.server
import shutil
import socket
import subprocess
import threading

from git import environment


class Ecconfigd:
    """A new server with one subcluster."""

    def __init__(self, binary, home):
        root, path = home / "root", home / "notify"
        notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        notify.bind(str(path))
        notify.settimeout(60)
        with open(home / "log", "wb") as log:
            self._process = subprocess.Popen(
                [binary, "--log-level=7", "--listen", "127.0.0.1:0", "--root", root],
                env=environment(home) | {"NOTIFY_SOCKET": str(path)},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        message = ""
        while "READY=1" not in message:
            message = notify.recv(4096).decode()
        address = message.split("listening on ")[1].split(",")[0].split(";")[0].strip()
        state = root / "var/ecconfigd"
        shutil.copy(state / "apache/server.crt", home / "server.crt")
        lines = (state / "initial-passwords").read_text().splitlines()
        password = dict(line.split(" ", 1) for line in lines)["admin"]
        self.url = f"https://admin:{password}@{address}/config/default"

    def stop(self):
        self._process.terminate()
        self._process.wait(60)


class GitHttpBackend:
    """Serves the repositories in a directory with git-http-backend(1)."""

    def __init__(self, directory, home):
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
        self._server.variables = environment(
            home, uploadpack_allowAnySHA1InWant="true",
        ) | {"GIT_PROJECT_ROOT": str(directory), "GIT_HTTP_EXPORT_ALL": "1"}
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def stop(self):
        self._server.shutdown()


class _Handler(http.server.BaseHTTPRequestHandler):
    """Passes a request to git-http-backend(1) as a CGI program."""

    def do_GET(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        variables = self.server.variables | {
            "REQUEST_METHOD": self.command,
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
            "CONTENT_LENGTH": str(len(body)),
            "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
            "GIT_PROTOCOL": self.headers.get("Git-Protocol", ""),
        }
        result = subprocess.run(
            ["git", "http-backend"], env=variables, input=body, capture_output=True, check=False)
        head, _, content = result.stdout.partition(b"\r\n\r\n")
        fields = dict(line.split(": ", 1) for line in head.decode().splitlines())
        self.send_response(int(fields.pop("Status", "200").split()[0]))
        for name, value in fields.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_GET

    def log_message(self, *_):
        pass
