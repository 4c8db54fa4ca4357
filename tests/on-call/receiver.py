"""A webhook receiver with its own certificate. The first path segment selects its behavior."""

import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from servers import run

RESPONSES = {
    "ok": b"HTTP/1.1 204 No Content\r\n\r\n",
    "fails": b"HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n",
    "hangs": b"",
    "not-http": b"220 this is not HTTP\r\n\r\n",
    "redirects": b"HTTP/1.1 307 Temporary Redirect\r\nLocation: /ok/redirected\r\nContent-Length: 0\r\n\r\n",
    "wrong-length": b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n",
}


def create_certificate(certificate, key, days=90):
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", days,
        "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-addext", "basicConstraints=CA:FALSE",
        "-out", certificate, "-keyout", key)


class Receiver(ThreadingHTTPServer):
    def __init__(self, cleanup, directory):
        super().__init__(("127.0.0.1", 0), _Request)
        self.requests, self.is_repaired, self.certificate = [], False, directory / "receiver.crt"
        create_certificate(self.certificate, directory / "receiver.key")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, directory / "receiver.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        cleanup(self.shutdown)

    def stanza(self, path, extra=""):
        return (f'webhook "{path}" {{ url = "https://localhost:{self.server_port}/{path}" '
                f'ca_file = "{self.certificate}" allow = ( "127.0.0.1" ) {extra} }}\n')

    def events(self, path, **wanted):
        bodies = [json.loads(request.body) for request in self.requests if request.path == f"/{path}"]
        return [body for body in bodies if wanted.items() <= body.items()]

    def handle_error(self, *_):
        """Ignores connection errors, because the tests kill senders."""


class _Request(BaseHTTPRequestHandler):
    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        response = RESPONSES["ok" if self.server.is_repaired else self.path.split("/")[1]]
        self.server.requests.append(self)
        self.wfile.write(response)
        # Wait until the sender closes the connection.
        self.rfile.read()
