"""A persistent HTTPS connection to a member."""

import base64
import http.client
import itertools
import socket
import ssl

_count = itertools.count(1)


class NoResponse(Exception):
    """No response arrived. `sent` is whether the request may have reached the server."""

    def __init__(self, error, sent):
        super().__init__(f"{type(error).__name__}: {error}")
        self.sent = sent


class Connection:
    """A single connection that never reconnects implicitly."""

    def __init__(self, host, port, password, timeout):
        # The server's identity is irrelevant to these tests.
        context = ssl._create_unverified_context()
        self.number = next(_count)
        self._http = http.client.HTTPSConnection(host, port, timeout=timeout, context=context)
        self._http.auto_open = 0
        self._headers = {}
        if password is not None:
            credentials = base64.b64encode(f"admin:{password}".encode()).decode()
            self._headers["Authorization"] = f"Basic {credentials}"

    def request(self, method, path, body=None, headers=(), timeout=None):
        """Returns the status, headers and body of the response."""
        try:
            if self._http.sock is None:
                self._http.connect()
        except OSError as error:
            self.close()
            raise NoResponse(error, sent=False) from None
        try:
            if timeout is not None:
                self._http.sock.settimeout(timeout)
            self._http.request(method, path, body, {**self._headers, **dict(headers)})
            response = self._http.getresponse()
            return response.status, response.headers, response.read()
        except (OSError, http.client.HTTPException, socket.timeout) as error:
            self.close()
            raise NoResponse(error, sent=True) from None

    def close(self):
        self._http.close()
