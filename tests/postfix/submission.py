"""A fleet like the guide's: with a submission port, a certificate, passwords, OpenDKIM and the probe commands."""

import subprocess
import time

from fleet import ETC, EXAMPLE, ROOT, Fleet, append, description, run
from mail import HOST, MAIL_HOST, PASSWORD, USER, Submitter

KEYS = ROOT / "keys"
NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]

MAIN_CF = """
smtpd_tls_cert_file = $config_directory/tls/mail.crt
smtpd_tls_key_file = $config_directory/tls/mail.key
smtpd_tls_security_level = may
cyrus_sasl_config_path = $config_directory/sasl
smtpd_sasl_local_domain = example.com
smtpd_milters = unix:milter/opendkim
milter_default_action = accept
mail_spool_directory = $queue_directory/../mail
biff = no
"""

SUBMISSION = """{host}:{port} inet n - n - - smtpd
  -o syslog_name=postfix/submission
  -o smtpd_tls_security_level=encrypt
  -o smtpd_sasl_auth_enable=yes
  -o smtpd_relay_restrictions=permit_sasl_authenticated,reject"""

OPENDKIM_CONF = """Mode s
Domain example.com
Selector mail
KeyFile {root}/etc/opendkim/mail.key
UserID opendkim
UMask 0
Socket local:{root}/queue/milter/opendkim
PidFile {root}/queue/milter/opendkim.pid"""


def submission_port(node):
    return node.port + 80


class SubmissionFleet(Fleet):
    """Each node also gets one submission per second."""

    bake = 60

    def __init__(self):
        super().__init__()
        self.submitters, self.has_probe_commands = [], True

    def start(self, **options):
        super().start(**{**options, "baseline": 0})
        self.submitters = [Submitter(f"{node.name}-submission", submission_port(node), 1, KEYS / "ca.crt")
                           for node in self.nodes]
        time.sleep(options.get("baseline", 20))

    def clients(self):
        return super().clients() + self.submitters

    def write_files(self):
        super().write_files()
        KEYS.mkdir()
        append(self.files / "main.cf", MAIN_CF)
        run("openssl", "req", "-x509", *NEW_KEY, "-subj", "/CN=Test CA", "-keyout", KEYS / "ca.key",
            "-out", KEYS / "ca.crt")
        self.issue_certificate()

        subprocess.run(["saslpasswd2", "-p", "-f", KEYS / "sasldb", "-u", "example.com", USER], text=True,
                       input=PASSWORD, check=True)
        (KEYS / "sasldb").chmod(0o644)
        append(self.files / "sasl/smtpd.conf", f"pwcheck_method: auxprop\nmech_list: PLAIN\nsasldb_path: {KEYS}/sasldb")
        append(KEYS / "netrc", f"machine {HOST} login {USER} password {PASSWORD}")
        self.add_secret(KEYS / "netrc", "default/probe.netrc")

        run("openssl", "genrsa", "-out", KEYS / "dkim.key", 2048)
        self.add_secret(KEYS / "dkim.key", "default/opendkim/mail.key")
        for node in self.nodes:
            self._write_node_files(node)

    def _write_node_files(self, node):
        own = self.conf / node.name
        services = (node.config / "master.cf").read_text()
        append(own / "postfix/master.cf", services + SUBMISSION.format(host=HOST, port=submission_port(node)))
        append(own / "opendkim.conf", OPENDKIM_CONF.format(root=node.root))
        run("install", "-d", "-o", "opendkim", node.root / "queue/milter")
        run("install", "-d", "-m", "1777", node.root / "mail")
        # Only a running service can be adopted. The repository replaces this configuration.
        append(node.root / "etc/opendkim.conf", OPENDKIM_CONF.format(root=node.root).replace("Mode s", "Mode v"))
        run("install", "-D", "-o", "opendkim", "-m", "600", KEYS / "dkim.key", node.root / "etc/opendkim/mail.key")
        run("opendkim", "-x", node.root / "etc/opendkim.conf")
        append(node.root / "etc/eccfg/opendkim.conf", description("opendkim"))
        node.services.append("opendkim")
        if self.has_probe_commands:
            submission, netrc = f"smtp://{HOST}:{submission_port(node)}", node.root / ETC / "conf/default/probe.netrc"
            message = f"probe@example.com nobody@localhost {node.root}/mail/nobody"
            commands = [f"{EXAMPLE}/probe-login {submission} {netrc}",
                        f"{EXAMPLE}/probe-dkim {submission} {message} --ssl-reqd -k --netrc-file {netrc}",
                        f"{EXAMPLE}/probe-dkim smtp://{HOST}:{node.port} {message}"]
            node.environment.append(f"ECCFG_PROBE_COMMAND='{' && '.join(commands)}'")

    def add_secret(self, source, path):
        (self.conf / path).parent.mkdir(parents=True, exist_ok=True)
        self.eccfg("secret", "add", "--from", source, self.conf / path)

    def issue_certificate(self, days=90, with_key=True):
        """Puts a new certificate into the working copy."""
        run("openssl", "req", *NEW_KEY, "-subj", f"/CN={MAIL_HOST}", "-addext", f"subjectAltName=DNS:{MAIL_HOST}",
            "-keyout", KEYS / "mail.key", "-out", KEYS / "mail.csr")
        (self.files / "tls").mkdir(exist_ok=True)
        run("openssl", "x509", "-req", "-in", KEYS / "mail.csr", "-copy_extensions", "copy", "-days", days,
            "-CA", KEYS / "ca.crt", "-CAkey", KEYS / "ca.key", "-out", self.files / "tls/mail.crt")
        if with_key:
            self.add_secret(KEYS / "mail.key", "default/postfix/tls/mail.key")
