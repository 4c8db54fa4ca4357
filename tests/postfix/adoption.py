"""Adopts the /etc of one host, and deploys it to a fresh one. Both use the default paths, one after the other."""

import re
import shutil
import smtplib
from pathlib import Path

from fleet import ETC, ROOT, SERVICES, Fleet, append, description, run, until
from mail import HOST

SITES = Path(__file__).with_name("sites")
POSTFIX = Path("/etc/postfix")
PID_FILE = Path("/run/opendkim/opendkim.pid")


class Adoption(Fleet):
    """The server and the administrator's working copy, without instances."""

    size = 0

    def install_host(self):
        """Resets the host to what the packages leave. The changes to the host end with the scenario."""
        for directory in map(Path, ["/etc", "/var/spool/postfix", "/var/lib/postfix"]):
            copy = ROOT / "host" / directory.relative_to("/")
            if copy.exists():
                run("umount", "--lazy", directory)
                shutil.rmtree(copy)
            copy.parent.mkdir(parents=True, exist_ok=True)
            run("cp", "-a", directory, copy)
            run("mount", "--bind", copy, directory)
        shutil.copy("/usr/share/postfix/master.cf.dist", POSTFIX / "master.cf")
        (POSTFIX / "main.cf").write_text("compatibility_level = 2\ninet_protocols = ipv4\nmyhostname = fresh.example.test\n"
                                         "alias_maps =\nalways_bcc = root\n")
        run("install", "-d", "-o", "opendkim", "/run/opendkim")
        (ROOT / "domains.sqlite").touch()

    def configure_host(self, site):
        """Sets up the host by hand. A site's `services` replace the listener in the package's master.cf."""
        shutil.copytree(SITES / site, "/etc", dirs_exist_ok=True)
        if (services := POSTFIX / "services").exists():
            master = re.sub(r"(?m)^smtp +inet.*$", "", (POSTFIX / "master.cf").read_text())
            (POSTFIX / "master.cf").write_text(master + services.read_text())
            services.unlink()
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=mx.example.com",
            "-keyout", POSTFIX / "mail.key", "-out", POSTFIX / "mail.crt")
        if Path("/etc/opendkim/KeyTable").exists():
            shutil.copy(POSTFIX / "mail.key", "/etc/opendkim")
        for table in POSTFIX.glob("sql/*"):
            table.chmod(0o640)
            shutil.chown(table, group="postfix")

    def adopt(self, name, services):
        """Starts the host's daemons, and adopts them as a new node. Returns the output."""
        run("postfix", "start")
        if "opendkim" in services:
            run("opendkim", "-x", "/etc/opendkim.conf")
        # The sites' files name absolute paths, so the node's /etc is that of the host.
        shutil.copytree(SERVICES, ROOT / name / "usr/share/ecconfigd/services")
        (ROOT / name / "etc").symlink_to("/etc")
        self.bootstrap(name)
        for service in services:
            text = re.sub(r"(?m)^(?!files|secrets|permissions)(\w+ = )", r"\1ECCFG_ROOT=; ", description(service))
            append(Path(f"/etc/eccfg/{service}.conf"), text)
        return self.at(name, "adopt", *services).stdout

    def stop_host(self):
        run("postfix", "stop")
        if PID_FILE.exists():
            run("kill", PID_FILE.read_text().strip())
            until("OpenDKIM has stopped", lambda: run("pgrep", "--exact", "opendkim", check=False).returncode)

    def adopt_and_deploy(self, site, listeners):
        self.connect()
        self.install_host()
        self.configure_host(site)
        expected = [run("postconf", option).stdout for option in ("-n", "-M")]
        services = ["postfix", *(["opendkim"] if (SITES / site / "opendkim.conf").exists() else [])]
        adopted = self.adopt("first", services)
        assert "default/postfix/mail.key.age\n" in adopted and "postfix-script" not in adopted, adopted
        append(ROOT / "first" / ETC / "conf/global/ecconfigd.conf", 'probe "mail" { accept = ( "postmaster@example.com" ) }')
        self.at("first", "commit", "--add-all", "--message", f"Adopt {site}")
        # A new node starts with the stable release.
        until("the rollout is complete", lambda: self.at("first", "pull", "--auto") and
              self.json("rollout", "status")["state"] == "complete")
        self.stop_host()

        self.install_host()
        self.adopt("fresh", services)
        self.at("fresh", "pull")

        assert [run("postconf", option).stdout for option in ("-n", "-M")] == expected, "the settings differ"
        self.figure(f"{len(expected[0].splitlines())} parameters and {len(expected[1].splitlines())} services are equal")
        assert run("stat", "-c", "%a %U:%G", POSTFIX / "mail.key").stdout == "600 root:root\n"
        assert self.at("fresh", "helper", "listeners").stdout.splitlines() == listeners
        report = self.json("nodes", "fresh")[0]
        assert (report["state"], report.get("probe")) == ("ok", None), report
        with smtplib.SMTP(HOST, timeout=20) as smtp:
            smtp.starttls()
            smtp.sendmail("", "postmaster@example.com", "Subject: test\r\n\r\n")

        run("postconf", "-e", "relayhost = [emergency.example.com]")
        self.at("fresh", "pull", "--auto")
        report = self.json("nodes", "fresh")[0]
        assert (report["state"], report["uncommitted"]) == ("drift", f"{ROOT}/fresh/etc/postfix/main.cf"), report
