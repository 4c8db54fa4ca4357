"""The scenarios. With a name as its argument, this script runs one. Without, it lists them. Start it with ./run."""

import socket
import sys
import time
import traceback

from adoption import Adoption
from fleet import CLOSED_PORT, POLICY_PORT, Fleet, append, until
from mail import HOST, ExpiringPolicy, Spammer
from submission import SubmissionFleet

# The promised time from a breakage that the probe can see until the previous configuration serves mail again.
REVERT_LIMIT = 5
# Longest first, so that concurrent runs end together.
SCENARIOS = {}


def scenario(function, fleet=Fleet):
    SCENARIOS[function.__name__.replace("_", "-")] = function, fleet


def submission_scenario(function):
    scenario(function, SubmissionFleet)


def adoption_scenario(function):
    scenario(function, Adoption)


def defer_a_quarter(fleet):
    fleet.change(transport=f"example.org smtp:[{HOST}]:{CLOSED_PORT}")


def assert_completes(fleet):
    code, status = fleet.wait()
    assert (code, status["state"]) == (0, "complete"), f"the rollout is {status['state']}: {status['reason']}"
    for node in fleet.nodes:
        until(f"{node.name} serves mail with the change", lambda: node.sender.attempts[-1].saw_change)  # noqa: B023 (called at once)
        assert node.reloads() == 1, f"{node.name} was reloaded {node.reloads()} times"
    starts = [node.exposed()[0].began - fleet.committed for node in fleet.nodes]
    fleet.figure("the nodes served the change after " + ", ".join(f"{start:.0f}" for start in starts) + " s")
    # The tolerance is for the interval between messages, and for deadlines in whole seconds.
    for earlier, later in (starts[:1], starts[1:3]), (starts[1:3], starts[3:]):
        assert min(later) - max(earlier) > fleet.bake - 3, "a wave began during the bake time of the previous one"


def assert_stops_in_first_wave(fleet, reason):
    """Returns the rollout's status, after checking that only the canary had the change and that it has reverted."""
    code, status = fleet.wait()
    assert (code, status["state"]) == (1, "stopped"), f"the rollout is {status['state']}"
    fleet.figure(f"reason: {status['reason']}")
    assert status["wave"] == 1, f"the rollout stopped in wave {status['wave']}"
    assert any(word in status["reason"] for word in reason), f"the reason names none of {reason}"

    canary, *others = fleet.nodes
    assert canary.exposed(), "the change never served mail on the canary"
    until("the canary accepts mail with the previous configuration", lambda: len(canary.recovered()) >= 4)
    until("the canary reports the stable revision", lambda: fleet.revisions() == {status["stable"]["own"]["revision"]})
    fleet.figure(f"the canary served the change for {canary.recovered()[0].ended - canary.exposed()[0].began:.1f} s")
    assert canary.reloads() == 2, f"the canary was reloaded {canary.reloads()} times"
    for node in others:
        assert not node.exposed() and not node.reloads(), f"{node.name} was touched"
        assert not node.sender.refused(), f"{node.name} refused mail: {node.sender.errors()}"
    fleet.figure(f"the other {len(others)} nodes were never reloaded, and refused nothing")
    return status


def assert_within_limit(fleet, what, is_bad, attempts):
    """Measures from the last good session before the breakage to the first one after it, which is an upper bound."""
    bad = [index for index, attempt in enumerate(attempts) if is_bad(attempt)]
    assert bad and bad[0] > 0, f"cannot measure for how long {what}"
    seconds = attempts[bad[-1] + 1].ended - attempts[bad[0] - 1].began
    fleet.figure(f"{what} for at most {seconds:.1f} s ({len(bad)} sessions)")
    assert seconds <= REVERT_LIMIT, f"the revert took more than {REVERT_LIMIT} s"


def assert_all_delivered(fleet, may_refuse=False):
    """Ends the mail, and checks that each accepted message has arrived exactly once."""
    accepted, refused = fleet.drain()
    delivered = sorted(fleet.receiver.delivered)
    fleet.figure(f"{len(accepted)} messages accepted, {len(delivered)} delivered, {len(refused)} refused")
    assert may_refuse or not refused, f"mail was refused: {refused[:3]}"
    assert not set(accepted) - set(delivered), f"mail was lost: {sorted(set(accepted) - set(delivered))}"
    assert sorted(accepted) == delivered, "a message was delivered twice, or was not sent by a sender"


def assert_no_failed_gate(fleet):
    verdict = fleet.json("rollout", "history")[0]["gates"]["verdict"]
    fleet.figure(f"the worst verdict of the gates: {verdict}")
    assert verdict != "failed"
    return verdict


def assert_is_harmless(fleet):
    assert_completes(fleet)
    assert_no_failed_gate(fleet)
    assert_all_delivered(fleet)


def assert_submission_recovers(fleet):
    canary, *others = fleet.submitters
    until("the canary accepts submissions again", lambda: not canary.attempts[-1].error)
    assert not any(other.refused() for other in others), "another node has refused a submission"
    assert_all_delivered(fleet, may_refuse=True)


def change_header_checks(fleet, action):
    """Applies an action to half of the mail, but not to that of the probe command."""
    append(fleet.files / "header_checks", f"/^Subject: mta.*[02468]$/ {action}")
    fleet.change("header_checks = regexp:$config_directory/header_checks")


@submission_scenario
def renewal(fleet):
    fleet.start()
    fleet.issue_certificate()
    fleet.change()
    assert_is_harmless(fleet)


@submission_scenario
def throttled_transport(fleet):
    """The limit is above the volume."""
    fleet.start()
    fleet.change("relay_destination_concurrency_limit = 1", "relay_destination_recipient_limit = 5",
                 "smtp_destination_concurrency_limit = 2")
    assert_is_harmless(fleet)


@submission_scenario
def helo_rule(fleet):
    """The rule rejects the host name, with which the probe greets."""
    fleet.start()
    append(fleet.files / "helo", f"{socket.gethostname()} REJECT You are not me")
    fleet.change("smtpd_helo_required = yes", "smtpd_helo_restrictions = permit_mynetworks reject_invalid_helo_hostname"
                 " reject_non_fqdn_helo_hostname check_helo_access hash:$config_directory/helo")
    assert_is_harmless(fleet)


@scenario
def outage(fleet):
    """The receiving side fails just as the canary loads a good change, and stays down during all waves."""
    fleet.start()
    fleet.change("message_size_limit = 20000000")
    until("the canary serves the change", fleet.canary.exposed)
    fleet.receiver.is_down = True
    assert_completes(fleet)
    assert_no_failed_gate(fleet)
    deferred = [node.count("status=deferred") for node in fleet.nodes]
    fleet.figure(f"deferrals per node: {deferred}")
    assert min(deferred) >= 100, "the outage did not affect every node"
    fleet.receiver.is_down = False
    assert_all_delivered(fleet)


@scenario
def good(fleet):
    fleet.start()
    fleet.change("message_size_limit = 20000000")
    assert_completes(fleet)
    assert assert_no_failed_gate(fleet) == "passed"
    assert_all_delivered(fleet)


@scenario
def report_only(fleet):
    """The gates only report, so the change that they would have stopped reaches all nodes."""
    # In this mode, an inconclusive wave does not wait for more mail.
    fleet.bake = 60
    fleet.start(gates="report", waves='"canary" "100%"')
    defer_a_quarter(fleet)
    code, status = fleet.wait()
    assert (code, status["state"]) == (0, "complete"), f"the rollout is {status['state']}: {status['reason']}"
    history = fleet.eccfg("rollout", "history")
    lines = [line.strip() for line in history.splitlines() if "deferred: " in line]
    assert lines and fleet.json("rollout", "history")[0]["gates"]["verdict"] == "failed", history
    fleet.figure(f"history: {lines[0]}")


@scenario
def deferrals(fleet):
    """Every SMTP session succeeds, so only the gates can see this change."""
    fleet.start()
    defer_a_quarter(fleet)
    assert_stops_in_first_wave(fleet, ["deferred: "])
    deferred = [node.count("status=deferred") for node in fleet.nodes]
    fleet.figure(f"deferrals per node: {deferred}")
    assert deferred[0] and not any(deferred[1:])
    assert_all_delivered(fleet)


@submission_scenario
def discard(fleet):
    fleet.start()
    change_header_checks(fleet, "DISCARD test rule")
    assert "test rule" in assert_stops_in_first_wave(fleet, ["unaccounted: "])["reason"]
    accepted, _ = fleet.drain()
    lost = set(accepted) - set(fleet.receiver.delivered)
    fleet.figure(f"{len(lost)} messages were destroyed")
    assert all(subject.startswith(fleet.canary.name) for subject in lost)


@submission_scenario
def hold(fleet):
    fleet.start()
    change_header_checks(fleet, "HOLD")
    assert_stops_in_first_wave(fleet, ["backlog: "])
    fleet.figure(f"{fleet.canary.count(': hold: ')} messages were held")
    assert_all_delivered(fleet)


@submission_scenario
def rate_delay(fleet):
    fleet.start()
    fleet.change("relay_destination_rate_delay = 2s", "smtp_destination_rate_delay = 2s")
    assert_stops_in_first_wave(fleet, ["backlog: "])
    assert_all_delivered(fleet)


@submission_scenario
def wrong_realm_without_command(fleet):
    """The mail server still advertises AUTH, so only the gates can see this change."""
    fleet.has_probe_commands = False
    fleet.start()
    fleet.change("smtpd_sasl_local_domain = example.net")
    assert "authentication failed" in assert_stops_in_first_wave(fleet, ["rejected: "])["reason"]
    assert_submission_recovers(fleet)


@scenario
def late(fleet):
    """A policy service works for 20 seconds, and then rejects everything."""
    fleet.start(canary_rate=5)
    policy = ExpiringPolicy(POLICY_PORT, 20)
    fleet.change(f"smtpd_recipient_restrictions = check_policy_service inet:{HOST}:{POLICY_PORT}")
    assert_stops_in_first_wave(fleet, ["probe", "rejected: "])
    assert fleet.canary.sender.refused()[0].ended >= policy.breaks_at, "the change broke too early"
    assert_within_limit(fleet, "the canary refused mail", lambda it: it.error, fleet.canary.sender.attempts)
    assert_all_delivered(fleet, may_refuse=True)


@scenario
def rate_limit(fleet):
    """The sender uses up an hourly limit in 20 seconds. The probe has its own address, and with it its own limit."""
    fleet.start()
    fleet.change("smtpd_client_message_rate_limit = 40", "anvil_rate_time_unit = 1h",
                 "smtpd_client_event_limit_exceptions =")
    assert_stops_in_first_wave(fleet, ["probe", "rejected: ", "received: ", "delivered: "])
    assert_all_delivered(fleet, may_refuse=True)


@submission_scenario
def wrong_realm(fleet):
    fleet.start(baseline=0, canary_rate=5)
    fleet.change("smtpd_sasl_local_domain = example.net")
    assert_stops_in_first_wave(fleet, ["cannot log in"])
    assert_submission_recovers(fleet)


@submission_scenario
def certificate_without_key(fleet):
    fleet.start(baseline=0, canary_rate=5)
    fleet.issue_certificate(with_key=False)
    fleet.change()
    assert_stops_in_first_wave(fleet, ["STARTTLS failed"])
    assert_submission_recovers(fleet)


@submission_scenario
def expired_certificate(fleet):
    fleet.start(baseline=0, canary_rate=5)
    fleet.issue_certificate(days=-1)
    fleet.change()
    assert_stops_in_first_wave(fleet, ["it expired on"])
    assert_submission_recovers(fleet)


@submission_scenario
def dead_milter(fleet):
    fleet.start(baseline=0, canary_rate=10)
    fleet.change(f"smtpd_milters = inet:{HOST}:{CLOSED_PORT}")
    assert_stops_in_first_wave(fleet, ["cannot connect to the milter"])
    fleet.figure(f"{len(fleet.receiver.unsigned)} messages were not signed")
    assert_submission_recovers(fleet)


@submission_scenario
def wrong_signing_domain(fleet):
    """OpenDKIM keeps running, but signs nothing."""
    fleet.start(baseline=0, canary_rate=5)
    for node in fleet.nodes:
        file = fleet.conf / node.name / "opendkim.conf"
        file.write_text(file.read_text().replace("Domain example.com", "Domain example.net"))
    fleet.change()
    assert_stops_in_first_wave(fleet, ["no DKIM signature"])
    assert_submission_recovers(fleet)
    unsigned = fleet.receiver.unsigned
    fleet.figure(f"{len(unsigned)} messages were not signed")
    assert fleet.canary.sender.accepted()[-1].subject not in unsigned, "the revert has not restored the signatures"


@scenario
def open_relay(fleet):
    fleet.start(baseline=0)
    spammers = [Spammer(node.name, node.port, 5 if node is fleet.canary else 1) for node in fleet.nodes]
    until("the relay is closed at first", lambda: all(spammer.refused() for spammer in spammers))
    fleet.change("mynetworks = 0.0.0.0/0")
    assert_stops_in_first_wave(fleet, ["probe"])
    assert_within_limit(fleet, "the relay was open", lambda it: not it.error, spammers[0].attempts)
    assert not any(spammer.accepted() for spammer in spammers[1:]), "another node has relayed"
    assert_all_delivered(fleet)


@scenario
def new_open_relay(fleet):
    fleet.start(baseline=0, canary_rate=5)
    services = (fleet.canary.config / "master.cf").read_text()
    append(fleet.conf / fleet.canary.name / "postfix/master.cf",
           f"{services}{HOST}:{CLOSED_PORT} inet n - n - - smtpd -o mynetworks=0.0.0.0/0")
    fleet.change()
    assert_stops_in_first_wave(fleet, ["must be rejected"])
    assert_all_delivered(fleet)


@scenario
def reject_all(fleet):
    fleet.start(baseline=0, canary_rate=5)
    fleet.change("smtpd_recipient_restrictions = reject")
    assert_stops_in_first_wave(fleet, ["probe"])
    assert_within_limit(fleet, "the canary refused mail", lambda it: it.error, fleet.canary.sender.attempts)
    assert_all_delivered(fleet, may_refuse=True)


@adoption_scenario
def adopt_debian(fleet):
    fleet.adopt_and_deploy("debian", ["0.0.0.0:25 starttls"])


@adoption_scenario
def adopt_docker_mailserver(fleet):
    fleet.adopt_and_deploy("docker-mailserver", ["0.0.0.0:25 starttls", "0.0.0.0:587 starttls", "0.0.0.0:465 tls"])


@adoption_scenario
def adopt_iredmail(fleet):
    fleet.adopt_and_deploy("iredmail", ["0.0.0.0:25 starttls", "0.0.0.0:587 starttls", "127.0.0.1:10025"])


def main(name):
    function, new_fleet = SCENARIOS[name]
    began, fleet, failure = time.monotonic(), new_fleet(), ""
    try:
        function(fleet)
    except Exception:
        failure = traceback.format_exc()
    logs = fleet.save_logs(name)
    lines = [*fleet.figures, *failure.splitlines(), *([f"logs: {logs}"] if failure else [])]
    # A single write, because other scenarios print at the same time.
    heading = f"{'FAILED' if failure else 'ok    '} {name} ({time.monotonic() - began:.0f} s)"
    sys.stdout.write("\n       ".join([heading, *lines]) + "\n")
    return bool(failure)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if sys.argv[1:] else print(*SCENARIOS, sep="\n"))
