"""The world around the mail servers: senders, the receiving side, and a policy service.

They record what they observe on the wire, so that no scenario has to trust eccfg's own account of the mail.
"""

import itertools
import smtplib
import socket
import socketserver
import ssl
import threading
import time
from collections import Counter
from dataclasses import dataclass
from email.parser import HeaderParser

HOST = "127.0.0.1"
# Not in `mynetworks`, so Postfix treats it like a client on the internet.
OUTSIDE = "127.0.0.2"
# A change adds this word to the SMTP greeting, so that each client sees which configuration served it.
MARK = "changed"
MAIL_HOST = "mail.example.com"
# The name has no realm, so the mail server's default applies.
USER, PASSWORD = "app", "correct-horse"


def message(subject):
    return f"From: <app@example.com>\r\nSubject: {subject}\r\n\r\nHello\r\n"


class Service(socketserver.ThreadingTCPServer):
    """A line-based TCP service on a background thread."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def __init__(self, port):
        super().__init__((HOST, port), None)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _address):
        try:
            with request.makefile("rb") as lines:
                self.converse((line.decode().rstrip() for line in lines), lambda text: request.sendall(text.encode()))
        except OSError:
            pass


class Receiver(Service):
    """The next hop of all mail. While `is_down`, it turns every client away with a temporary error."""

    def __init__(self, port):
        self.is_down, self.delivered, self.unsigned = False, [], []
        super().__init__(port)

    def _record(self, message):
        # Postfix tells the postmaster about its errors.
        if not message["Subject"].startswith("Postfix SMTP server"):
            self.delivered.append(message["Subject"])
            if not message["DKIM-Signature"]:
                self.unsigned.append(message["Subject"])

    def converse(self, lines, send):
        if not self.is_down:
            send("220 receiver.example.net ESMTP\r\n")
            for line in lines:
                if self.is_down:
                    break
                if line == "QUIT":
                    return send("221 Bye\r\n")
                if line == "DATA":
                    send("354 Go ahead\r\n")
                    message = HeaderParser().parsestr("\n".join(itertools.takewhile(lambda line: line != ".", lines)))
                    self._record(message)
                send("250 OK\r\n")
        send("421 4.3.2 Service not available\r\n")


class ExpiringPolicy(Service):
    """A Postfix policy service that permits everything for `seconds` after its first request, and then nothing."""

    def __init__(self, port, seconds):
        self.seconds, self.breaks_at = seconds, None
        super().__init__(port)

    def converse(self, lines, send):
        for line in lines:
            if not line:
                self.breaks_at = self.breaks_at or time.monotonic() + self.seconds
                send(f"action={'DUNNO' if time.monotonic() < self.breaks_at else 'REJECT Quota exceeded'}\n\n")


@dataclass
class Attempt:
    """One SMTP session."""

    subject: str
    began: float
    ended: float = 0
    saw_change: bool = False
    error: str | None = None


class Client:
    """Opens `rate` SMTP sessions per second, and records them in `attempts`."""

    source = HOST
    helo = "app.example.com"

    def __init__(self, name, port, rate):
        self.name, self.port, self.rate, self.attempts = name, port, rate, []
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self):
        self._stopping.set()
        self._thread.join()

    def accepted(self):
        return [attempt for attempt in self.attempts if not attempt.error]

    def refused(self):
        return [attempt for attempt in self.attempts if attempt.error]

    def errors(self):
        return dict(Counter(attempt.error for attempt in self.refused()))

    def _run(self):
        for number in itertools.count():
            attempt = Attempt(f"{self.name}-{number}", time.monotonic())
            try:
                with smtplib.SMTP(local_hostname=self.helo, timeout=20, source_address=(self.source, 0)) as smtp:
                    attempt.saw_change = MARK.encode() in smtp.connect(HOST, self.port)[1]
                    smtp.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    self.transact(smtp, number, attempt.subject)
            except OSError as error:
                attempt.error = str(error)
            attempt.ended = time.monotonic()
            self.attempts.append(attempt)
            if self._stopping.wait(attempt.began + 1 / self.rate - attempt.ended):
                return


class Sender(Client):
    """Sends every fourth message to example.org, and the others to example.com. It never retries."""

    def transact(self, smtp, number, subject):
        recipient = "user@example.org" if number % 4 == 3 else "user@example.com"
        smtp.sendmail("app@example.com", recipient, message(subject))


class Submitter(Client):
    """A mail program that verifies the certificate and logs in."""

    source = OUTSIDE

    def __init__(self, name, port, rate, authority):
        self.tls = ssl.create_default_context(cafile=authority)
        super().__init__(name, port, rate)

    def transact(self, smtp, _number, subject):
        # smtplib takes the name to verify from its constructor.
        smtp._host = MAIL_HOST
        smtp.starttls(context=self.tls)
        smtp.login(USER, PASSWORD)
        smtp.sendmail("app@example.com", "user@example.org", message(subject))


class Spammer(Client):
    """An outside client that tries to relay. An accepted attempt means that the relay was open."""

    source = OUTSIDE
    helo = "spammer.example.net"

    def transact(self, smtp, _number, _subject):
        smtp.ehlo()
        smtp.mail("spammer@example.net")
        code, text = smtp.rcpt("victim@example.net")
        if code != 250:
            raise smtplib.SMTPResponseException(code, text)
