"""Repeats one request on persistent connections, using wrk."""

import base64
import json
import os
import ssl
import subprocess
import urllib.request
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class Request:
    url: str
    method: str = "GET"
    headers: dict = field(default_factory=dict)
    body: bytes = b""
    account: str = ""

    def all_headers(self):
        login = {"Authorization": "Basic " + base64.b64encode(self.account.encode()).decode()}
        return {**(login if self.account else {}), **self.headers}

    def send(self):
        """Sends the request once. Returns the status, headers and body."""
        tls = ssl.create_default_context()
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        request = urllib.request.Request(
            self.url, self.body or None, self.all_headers(), method=self.method)
        try:
            with urllib.request.urlopen(request, context=tls) as response:
                return response.status, response.headers, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.headers, error.read()

    def check(self, status, part=b""):
        """Verifies the response, so that the benchmark does not measure an error path."""
        actual, headers, body = self.send()
        if actual != status or part not in body:
            raise RuntimeError(f"{self.method} {self.url}: {actual} {body[:300]!r}")
        return headers


def requests_per_second(request, scale, directory):
    body = Path(directory, "wrk.body")
    body.write_bytes(request.body)
    headers = "".join(f"{name}: {value}\n" for name, value in request.all_headers().items())
    environment = {**os.environ, "METHOD": request.method, "HEADERS": headers}
    if request.body:
        environment["BODY"] = str(body)
    command = ["wrk", "-t2", f"-c{scale.connections}", f"-d{scale.seconds}s",
               "-s", Path(__file__).with_name("wrk.lua"), request.url]
    out = subprocess.run(command, env=environment, check=True, capture_output=True, text=True).stdout
    result = json.loads(out.rpartition("RESULT ")[2])
    # Apache occasionally closes a persistent connection.
    if result["errors"] * 1000 > result["requests"] + 1000:
        raise RuntimeError(f"wrk reported {result['errors']} errors at {request.url}:\n{out}")
    return result["requests"] / result["micros"] * 1e6
