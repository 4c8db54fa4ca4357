"""The SMTP service of a scripted mail server, and a client on another host."""

import contextlib
import smtplib
import socket
import threading
from collections.abc import Callable
from typing import Optional

import hosts

from . import markers

# That of the sample configuration, where the nodes find it.
PORT = 25
# Seconds.
TIMEOUT = 10
TRUSTED = "127.0.0.1"
DENIAL = b"554-5.7.1 Relay access denied\r\n554 5.7.1 For help, write to the postmaster."


def listen(host: str, effects: Callable[[], set[str]]) -> None:
    """Serves SMTP on a host, as the `effects` of the loaded markers say. No fault of the node's agent ends that."""
    listener = hosts.listen(host, PORT)

    def accept() -> None:
        while True:
            client, (address, _) = listener.accept()
            threading.Thread(target=_serve, args=(client, address, effects()), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


def _serve(client: socket.socket, address: str, effects: set[str]) -> None:
    with contextlib.suppress(OSError), client, client.makefile("rb") as lines:
        if markers.CLOSED in effects or "fatal" in effects:
            return
        client.settimeout(TIMEOUT)
        client.sendall(b"220 ESMTP\r\n")
        for line in lines:
            is_denied = line.upper().startswith(b"RCPT") and address != TRUSTED and markers.OPEN not in effects
            reply = DENIAL if is_denied else b"221 Bye" if line.upper().startswith(b"QUIT") else b"250 OK"
            client.sendall(reply + b"\r\n")


def fault(address: str) -> Optional[str]:
    """What an outside client finds wrong with a mail server."""
    try:
        with smtplib.SMTP(address, PORT, "client.example.org", TIMEOUT) as client:
            client.helo()
            client.mail("sender@example.org")
            code, _ = client.rcpt("victim@example.net")
    except OSError as error:
        return f"does not serve SMTP ({error})"
    return "is an open relay" if code < 400 else None
