"""Notifications are delivered despite failing receivers and members."""

import email.policy
import hmac
import json
import logging
import ssl
from unittest import TestCase

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

import incident
from receiver import RESPONSES, Receiver, create_certificate
from servers import PROJECT, Server, cluster, free_port, until

SCHEMA = json.loads((PROJECT / "docs/notifications.md").read_text().split("```json")[1].split("```")[0])


def is_idle(server):
    return "\necconfigd_notifications_pending 0\n" in server.request("/metrics").text


class Notifications(TestCase):
    def standalone(self):
        server = Server(self.addCleanup)
        return server, Receiver(self.addCleanup, server.root)

    def test_each_event_is_sent_once_and_signed_without_leaking_secrets(self):
        server, receiver = self.standalone()
        incident.set_up(server)
        (secret := server.root / "secret").write_text("hidden-key\n")
        (url := server.root / "url").write_text(f"https://localhost:{receiver.server_port}/ok/hidden-token\n")
        server.configure(receiver.stanza("ok", f'secret_file = "{secret}"') + f"""webhook "chat" {{
            url_file = "{url}" ca_file = "{receiver.certificate}" allow = ( "127.0.0.1" ) format = text events = ( commit ) }}""")
        [failed] = until("node_failed arrives", lambda: receiver.events("ok", event="node_failed"))
        self.assertEqual([failed[field] for field in ("nodes", "revision", "author")], [["mta1"], 3, "hostmaster (via admin)"])
        # Only commits and proposals have the other two fields.
        self.assertEqual(failed.keys(), SCHEMA["properties"].keys() - {"proposal", "effective_changes"})
        server.commit("default", {"a": "a"}, "Hello <!channel>")
        self.assertEqual(until("the chat message arrives", lambda: receiver.events("ok/hidden-token")),
                         [{"text": "admin committed revision 4 of default: Hello &lt;!channel&gt;"}])
        until("the queue is empty", lambda: is_idle(server))
        server.child.terminate()
        server.child.wait()
        create_certificate(server.certificate, server.certificate.with_suffix(".key"), days=5)
        server.start()
        until("the certificate warning arrives", lambda: receiver.events("ok", event="certificate") and is_idle(server))
        self.assertEqual([it["event"] for it in receiver.events("ok")],
                         ["rollout_stopped", "node_failed", "drift", "commit", "certificate"])
        last = receiver.requests[-1]
        self.assertEqual(last.headers["X-Ecconfigd-Signature"], "sha256=" + hmac.digest(b"hidden-key", last.body, "sha256").hex())
        self.assertNotIn("hidden-", server.request("/console/notifications").text + (server.root / "log").read_text())

    def test_failing_receivers_are_retried_and_do_not_block_others(self):
        server, receiver = self.standalone()
        server.configure("".join(map(receiver.stanza, RESPONSES)))
        server.report("mta1", "", error="broken")
        reasons = ["returned 500", "returned 307", "invalid HTTP response", "timed out after 10 seconds"]
        until("the console shows the errors", lambda: all(it in server.request("/console/notifications").text for it in reasons))
        self.assertEqual([len(receiver.events(path)) for path in ("ok", "wrong-length", "ok/redirected")], [1, 1, 0])
        self.assertIn(len(receiver.events("fails")), range(2, 6))
        receiver.is_repaired = True
        until("the queue is empty", lambda: is_idle(server))
        self.assertEqual(len({request.headers["X-Ecconfigd-Id"] for request in receiver.requests}), 1)

    def test_local_node_failure_names_no_author(self):
        server, receiver = self.standalone()
        commit = server.commit("default", {"a": "a"})
        server.configure(receiver.stanza("ok"))
        for node, report, author in [("mta1", {"error": "its disk is full"}, None),
                                     ("mta2", {"error": "reload failed", "failure": {"stage": "reload"}}, "admin"),
                                     ("mta3", {"agent": {"health": "unhealthy"}}, None)]:
            server.report(node, commit, **report)
            [event] = until("node_failed arrives", lambda: receiver.events("ok", nodes=[node]))  # noqa: B023 (called at once)
            self.assertEqual(event["author"], author)

    def test_loopback_and_unverified_receivers_are_rejected_by_default(self):
        server, receiver = self.standalone()
        stanza = receiver.stanza("ok", "events = ( no_leader )")
        for old, new, reason in [('allow = ( "127.0.0.1" )', "", "is a loopback"), ("ca_file", "secret_file", "TLS handshake with"),
                              ("//localhost", "//127.0.0.1", "TLS handshake with")]:
            server.configure(stanza.replace(old, new))
            self.assertIn(reason, server.ecconfigd("notify", "test", "ok", code=69))
        for old, new in [("https:", "http:"), ("//localhost", "//a:secret@localhost"), ("no_leader", "comit")]:
            server.configure(stanza.replace(old, new), code=1)
        server.configure(stanza)
        server.ecconfigd("notify", "test", "ok")
        self.assertEqual([event["event"] for event in receiver.events("ok")], ["test"])

    def test_commit_mail_includes_the_diff_and_tolerates_an_unknown_recipient(self):
        server, mails = Server(self.addCleanup), []

        class Inbox:
            async def handle_RCPT(self, _server, _session, envelope, address, _options):
                envelope.rcpt_tos.append(address)
                return "550 Unknown" if address.startswith("unknown@") else "250 OK"

            async def handle_DATA(self, _server, _session, envelope):
                mails.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
                return "250 OK"

        (smtp := Controller(Inbox(), "127.0.0.1", free_port(), server_hostname="localhost")).start()
        self.addCleanup(smtp.stop)
        server.configure(f'mail {{ to = ( "unknown@example.com" "postmaster@example.com" ) server = "127.0.0.1:{smtp.port}" }}')
        server.report("mta1", "", error="broken")
        until("the mail about the node arrives", lambda: mails)
        server.commit("default", {"a": "grün\n"}, "Für alle\n\n.\nBcc: other@example.com")
        [mail] = until("the mail about the commit arrives", lambda: mails[1:])
        self.assertEqual([mail["Subject"], mail["Bcc"]], ["[ecconfigd] admin committed revision 2 of default: Für alle", None])
        self.assertIn("+grün", mail.get_content())

    def test_mail_logs_in_only_over_verified_tls(self):
        server, mails, logins = Server(self.addCleanup), [], []
        # aiosmtpd logs each failed handshake.
        logging.getLogger("mail.log").disabled = True
        create_certificate(certificate := server.root / "relay.crt", key := server.root / "relay.key")
        (context := ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)).load_cert_chain(certificate, key)

        class Inbox:
            async def handle_DATA(self, _server, session, _envelope):
                mails.append((bool(session.ssl), session.authenticated))
                return "250 OK"

        def authenticate(_server, _session, _envelope, _mechanism, login):
            logins.append(login.password)
            return AuthResult(success=tuple(login) == (b"ecconfigd", b"hidden: word"), handled=False)

        def relay(**options):
            smtp = Controller(Inbox(), "127.0.0.1", free_port(), server_hostname="localhost", authenticator=authenticate,
                              auth_require_tls=False, **options)
            smtp.start()
            self.addCleanup(smtp.stop)
            return smtp.port

        secure, plain = relay(tls_context=context), relay()
        (passwords := server.root / "passwords").write_text("localhost ecconfigd:hidden: word\n127.0.0.1 ecconfigd:hidden\n")
        stanza = (f'mail {{ to = ( "a@example.com" "b@example.com" ) server = "localhost:{secure}" starttls = required '
                  f'ca_file = "{certificate}" password_file = "{passwords}" events = ( no_leader ) }}')
        for old, new, reason in [(f":{secure}", f":{plain}", "STARTTLS is not supported"),
                                 ("localhost", "127.0.0.1", "not valid for name"),
                                 (f'ca_file = "{certificate}"', "", "invalid peer certificate"),
                                 (str(passwords), str(key), "has no line of the form")]:
            server.configure(stanza.replace(old, new))
            self.assertIn(reason, server.ecconfigd("notify", "test", "mail", code=69))
        self.assertEqual([mails, logins], [[], []])
        server.configure(stanza.replace("starttls = required", ""), code=1)
        server.configure(stanza)
        server.ecconfigd("notify", "test", "mail")
        passwords.write_text("localhost ecconfigd:wrong\n")
        self.assertIn("535", server.ecconfigd("notify", "test", "mail", code=69))
        self.assertEqual([mails, logins], [[(True, True)], [b"hidden: word", b"wrong"]])

    def test_drift_of_many_nodes_is_one_event(self):
        server, receiver = self.standalone()
        for node in ("mta1", "mta2"):
            server.report(node, "", edited="a.conf")
        server.configure(receiver.stanza("ok"))
        [event] = until("drift arrives", lambda: receiver.events("ok", event="drift"))
        self.assertEqual(event["nodes"], ["mta1", "mta2"])
        server.report("mta3", "", edited="a.conf", error="broken")
        until("node_failed arrives", lambda: receiver.events("ok", event="node_failed") and is_idle(server))
        self.assertEqual(receiver.events("ok", event="drift"), [event])

    def test_new_leader_sends_pending_events_and_last_member_reports_no_leader(self):
        leader, second, third = cluster(self.addCleanup)
        receiver = Receiver(self.addCleanup, leader.root)
        leader.configure(receiver.stanza("hangs"))
        second.report("mta1", "", error="broken")
        [first] = until("the leader sends the event", lambda: receiver.events("hangs"))
        leader.commit("default", {"a": "a"})
        leader.kill()
        receiver.is_repaired = True
        until("the commit event arrives", lambda: receiver.events("hangs", event="commit") and is_idle(second))
        self.assertEqual(receiver.events("hangs", event="node_failed"), [first, first])
        self.assertEqual(len(receiver.events("hangs", event="commit")), 1)
        second.kill()
        until("no_leader arrives", lambda: receiver.events("hangs", event="no_leader", server=third.name))
