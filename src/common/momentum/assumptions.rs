//! Everything that the programs assume about a running Momentum: the commands, the text of their answers, and the paths.
//!
//! The only source is the vendor's manuals. Other modules take these values from here, `eccfg doctor` tests the
//! assumptions on a real node, and [`page`] generates `docs/momentum.md`.

use std::path::Path;

use ecconfigd_base::layout::Layout;

use crate::include_path::WORKING_COPY;

/// The client for the mail server's console.
pub const CONSOLE_PROGRAM: &str = "ec_console";
/// The console's socket, unless [`CONSOLE_VARIABLE`] names another.
pub const CONSOLE_SOCKET: &str = "/tmp/2025";
/// The variable of the `environment` file that names the console's socket.
pub const CONSOLE_VARIABLE: &str = "CONTROL";
/// The variable that lists the directories in which the mail server looks for its files.
pub const SEARCH_PATH_VARIABLE: &str = "EC_CONF_SEARCH_PATH";
/// The variable that names the mail server's main file.
pub const MAIN_FILE_VARIABLE: &str = "CONFFILE";
/// The file of which every change needs a restart.
pub const MESSAGE_GENERATION_FILE: &str = "msg_gen.conf";
/// The vendor's check. It takes no path, and checks the installed files.
pub const CHECK_PROGRAM: &str = "validate_config";
/// Prints why [`CHECK_PROGRAM`] rejects the files. For valid files, it prints all of their values.
pub const DUMP_PROGRAM: &str = "ec_dump_config";
/// The process name of the mail server.
pub const MAIL_SERVER_PROCESS: &str = "ecelerity";
/// The process name of the cluster manager.
pub const MANAGER_PROCESS: &str = "eccmgr";

/// The console command of the default health check.
pub const VERSION_REQUEST: &str = "version";
/// The console command that loads the files.
pub const RELOAD_REQUEST: &str = "config reload";
/// The console command that prints the running configuration. `config show` would omit nested scopes.
pub const RUNNING_REQUEST: &str = "config showrecurse";
/// The console command that prints an effective value. The scopes and the option follow it.
pub const EVAL_REQUEST: &str = "config eval";
/// The console command that makes the nodes agree on the owners of DuraVIP addresses.
pub const ANNOUNCE_REQUEST: &str = "cluster duravip announce view";
/// The cluster manager's console command that sends the rest of the line to every node.
pub const BROADCAST_REQUEST: &str = "broadcast";
/// The console command that prints the counters, and that is dangerous to poll.
pub const SUMMARY_REQUEST: &str = "summary";

/// The path of the counters on an HTTP listener.
pub const STATS_PATH: &str = "/stats/summary";
/// The port of that listener in the manuals.
pub const STATS_PORT: u16 = 2081;
/// The script that serves [`STATS_PATH`].
pub const STATS_SCRIPT: &str = "msys.gc_stats";

/// The answer to a successful reload.
pub const RELOAD_SUCCEEDED: &str = "OK";
/// Parts of the answers to a failed reload. The second one is for a module or a script.
pub(crate) const RELOAD_FAILED: [&str; 2] = ["Reconfigure failed", "initialization failed"];
/// The start of the error about a missing script or file.
pub(crate) const CANNOT_OPEN: &str = "Unable to open";
/// Parts of the answers of a console that rejects the command, and of one that wants a password.
pub(crate) const ACCESS_DENIED: [&str; 2] = ["Not Authorized", "Authorization required"];
/// The answer to a command that the console does not have.
pub(crate) const UNKNOWN_COMMAND: &str = "Unknown command";
/// The answer of [`CHECK_PROGRAM`] for valid files.
pub const CHECK_PASSED: &str = "Configuration valid";
/// The answer of [`CHECK_PROGRAM`] if there is no main file for the mail server.
pub(crate) const CHECK_FOUND_NOTHING: &str = "No configuration found";
/// The start of the line in which [`DUMP_PROGRAM`] names the file with an error.
pub(crate) const SYNTAX_ERROR: &str = "Syntax error in";
/// The top-level names that the running configuration has even if no file sets them, in lower case.
pub const IMPLICIT_SETTINGS: [&str; 4] =
    ["threadpool", "debug_flags", "debugflags", "timestampformat"];

/// The names of the counters in one of Momentum's formats.
pub struct CounterNames {
    /// Messages accepted for delivery.
    pub received: &'static str,
    /// Messages rejected on the way in.
    pub rejected: &'static str,
    /// Messages delivered.
    pub delivered: &'static str,
    /// Permanent failures.
    pub failed: &'static str,
    /// The size of all queues.
    pub queue: &'static str,
    /// Seconds since the counters were reset, and since the mail server started.
    pub ages: [&'static str; 2],
}

/// The fields of [`STATS_PATH`].
pub const STATS_FIELDS: CounterNames = CounterNames {
    received: "ReceivedMessages",
    rejected: "RejectedMessages",
    delivered: "DeliveredMessages",
    failed: "FailedMessages",
    queue: "TotalQueueSize",
    ages: ["StatisticsLastReset", "Uptime"],
};
/// The field of [`STATS_PATH`] that counts deferrals.
pub const STATS_DEFERRED: &str = "TransientFailures";

/// The labels of [`SUMMARY_REQUEST`].
pub const SUMMARY_LABELS: CounterNames = CounterNames {
    received: "Received Messages",
    rejected: "Rejected Messages",
    delivered: "Successfully Delivered Messages",
    failed: "Failed Messages",
    queue: "Total Queue Size",
    ages: ["Statistics Last Reset", "Uptime"],
};
/// The label of [`SUMMARY_REQUEST`] from whose growth deferrals are estimated.
pub const SUMMARY_DELAYED: &str = "Delayed Queue Size";

/// The vendor's warning about [`SUMMARY_REQUEST`], as a clause.
pub const SUMMARY_WARNING: &str = "Momentum's manual warns that running `summary` several times \
     an hour can make the watchdog restart a busy mail server";

/// The checks of `eccfg doctor`, in the order in which it prints them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
#[expect(missing_docs, reason = "the assumptions and the documentation describe each one")]
pub enum DoctorCheck {
    Environment,
    Files,
    VendorCheck,
    Permissions,
    Exchange,
    Console,
    Health,
    Process,
    Reload,
    Running,
    Eval,
    Counters,
    Probe,
    Commands,
    Updates,
    Servers,
    Clock,
}

impl DoctorCheck {
    /// The name in the output, such as `vendor-check`.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// One row of the generated page. The texts are Markdown.
struct Assumption {
    /// What is assumed, and what eccfg does about it.
    claim: String,
    /// Paths below `momentum/` in the vendor's documentation. Empty if the manuals are silent.
    pages: &'static [&'static str],
    if_wrong: &'static str,
    /// `None` if testing it needs a reload or real mail.
    check: Option<DoctorCheck>,
}

fn console() -> Vec<Assumption> {
    let [denied, prompt] = ACCESS_DENIED;
    vec![
        Assumption {
            claim: format!(
                "`{CONSOLE_PROGRAM} {CONSOLE_SOCKET} COMMAND` runs one command and exits, and \
                 needs no password for `ecuser`. `{CONSOLE_VARIABLE}` names another socket. One \
                 page says that the console needs root"
            ),
            pages: &[
                "4/executable/ec-console",
                "4/control-auth",
                "4/environment-file",
                "4/4-operations",
            ],
            if_wrong: "the node is unhealthy, and its reloads fail",
            check: Some(DoctorCheck::Console),
        },
        Assumption {
            claim: format!(
                "an answer with `{denied}`, `{prompt}` or `{UNKNOWN_COMMAND}` means that the \
                 command did not run"
            ),
            pages: &["4/control-authz", "changelog/legacy/2-x-legacy-2007"],
            if_wrong: "a rejected reload is recorded as an unrecognized answer, and the node \
                       reports success",
            check: Some(DoctorCheck::Console),
        },
        Assumption {
            claim: format!(
                "`{VERSION_REQUEST}` is cheap, and prints a line with the word `version` and a \
                 number. Once a node has seen that line, any answer without it is a failed health \
                 check"
            ),
            pages: &["3/3-reference/3-reference-console-commands-version"],
            if_wrong: "only the exit status decides",
            check: Some(DoctorCheck::Health),
        },
        Assumption {
            claim: format!(
                "`{CONSOLE_PROGRAM}` exits with an error if nothing listens on the socket"
            ),
            pages: &[],
            if_wrong: "only the missing version line shows that the mail server is down",
            check: Some(DoctorCheck::Health),
        },
        Assumption {
            claim: format!(
                "the cluster manager answers on the same socket, with `{MANAGER_PROCESS}` in \
                 that line. It reloads, but does not count as a mail server in a rollout"
            ),
            pages: &["4/4-cluster-config-operations", "4/config/ref-eccluster-conf"],
            if_wrong: "the manager can pass a first wave without any mail server",
            check: Some(DoctorCheck::Process),
        },
        Assumption {
            claim: format!(
                "`{RUNNING_REQUEST}` prints the running configuration in the syntax of the \
                 files. It includes thread pools, debug flags and the timestamp format even if no \
                 file sets them"
            ),
            pages: &["4/console-commands/config"],
            if_wrong: "`eccfg drift` misses or invents changed options",
            check: Some(DoctorCheck::Running),
        },
        Assumption {
            claim: format!(
                "`{EVAL_REQUEST} SCOPE... OPTION` prints `OPTION = VALUE`, and scopes fall back \
                 as in `eccfg eval`"
            ),
            pages: &["4/console-commands/config", "4/4-ecelerity-conf-fallback"],
            if_wrong: "`eccfg eval`, `eccfg diff --effective` and the warnings about a change \
                       are wrong",
            check: Some(DoctorCheck::Eval),
        },
    ]
}

fn reloads() -> Vec<Assumption> {
    let [failed, module_failed] = RELOAD_FAILED;
    vec![
        Assumption {
            claim: format!(
                "`{CHECK_PROGRAM}` checks the installed files, and prints `{CHECK_PASSED}` or \
                 else nothing. Its exit status is ignored. On the cluster manager, \
                 `{CHECK_FOUND_NOTHING}` is no failure"
            ),
            pages: &["4/executable/validate-config"],
            if_wrong: "the node rejects every revision",
            check: Some(DoctorCheck::VendorCheck),
        },
        Assumption {
            claim: format!(
                "`{DUMP_PROGRAM}` explains invalid files, with `{SYNTAX_ERROR}` or `{failed}`"
            ),
            pages: &["4/executable/ec-dump-config"],
            if_wrong: "the node rejects a revision without the reason",
            check: None,
        },
        Assumption {
            claim: format!(
                "`{RELOAD_REQUEST}` prints `{RELOAD_SUCCEEDED}`, or else an error such as \
                 `{failed}`, `{module_failed}` or `{CANNOT_OPEN}`. Once this version of Momentum \
                 has confirmed a reload on the node, any other answer is a failure. Until then, \
                 the node records it, and the health check decides"
            ),
            pages: &[
                "manuals/enabling-apis-message-generation",
                "4/conf-overview",
                "4/4-implementing-policy-scriptlets",
            ],
            if_wrong: "the node reports success, but the mail server keeps the old \
                       configuration. `eccfg drift` shows it",
            check: Some(DoctorCheck::Reload),
        },
        Assumption {
            claim: "a failed reload keeps the old configuration. After a successful one, the new \
                    configuration is in effect when the command returns"
                .to_owned(),
            pages: &["4/4-implementing-policy-scriptlets"],
            if_wrong: "the health check or the probe finds the failure later, and the node \
                       reverts",
            check: None,
        },
        Assumption {
            claim: "a reload on the cluster manager loads only its own files. The version 4 \
                    manual says that it propagates to the nodes, which is taken to mean the \
                    original's commit and pull"
                .to_owned(),
            pages: &["4/conf-overview", "3/3-reference/conf-manual-changes"],
            if_wrong: "all mail servers reload the files that they have, including uncommitted \
                       edits and a commit that waits for its wave",
            check: None,
        },
        Assumption {
            claim: "a reload discards what was set on the console, such as `Suspend_Delivery`"
                .to_owned(),
            pages: &["4/console-commands/config"],
            if_wrong: "`eccfg drift` keeps showing those values",
            check: Some(DoctorCheck::Running),
        },
        Assumption {
            claim: "after a reload, open SMTP connections get a 421 reply, and clients retry"
                .to_owned(),
            pages: &["4/esmtp-listener-reconfig-message"],
            if_wrong: "an application that does not retry loses messages at every reload",
            check: None,
        },
        Assumption {
            claim: "a listener that moves between one address and `*` needs two reloads. The \
                    node reloads twice, also for the revert"
                .to_owned(),
            pages: &["4/listeners"],
            if_wrong: "the node reverts, because a configured port that was open before is closed",
            check: None,
        },
        Assumption {
            claim: format!(
                "reloading changed bindings on several nodes can confuse the ownership of \
                 DuraVIP addresses. After such a reload, each mail server runs \
                 `{ANNOUNCE_REQUEST}`, and the cluster manager runs `{BROADCAST_REQUEST} \
                 {ANNOUNCE_REQUEST}`"
            ),
            pages: &["4/4-cluster-config-duravip", "4/modules/4-modules-cluster"],
            if_wrong: "an address has two owners or none, until you run the second command on \
                       the manager. A node whose command fails shows a warning in `eccfg nodes`, \
                       and retries it",
            check: None,
        },
        Assumption {
            claim: "DuraVIP does not manage an address whose binding has different names on \
                    different nodes, as it has while a rename rolls out in waves"
                .to_owned(),
            pages: &["4/cluster-duravip-conflict"],
            if_wrong: "the address keeps failing over",
            check: None,
        },
        Assumption {
            claim: "`Routes` takes effect for a domain only when its cached information expires, \
                    so the bake time does not prove it. A commit gets the note `delayed-effect`"
                .to_owned(),
            pages: &["4/config/ref-routes"],
            if_wrong: "the change takes effect at once, and the gates see it",
            check: None,
        },
        Assumption {
            claim: "by default, DKIM keys and Lua modules are cached for five minutes, and \
                    missing DKIM keys and the results of data sources for an hour"
                .to_owned(),
            pages: &["4/modules/opendkim", "4/modules/scriptlet", "4/modules/ds-core"],
            if_wrong: "a change to those takes effect after a bake time of that length",
            check: None,
        },
        Assumption {
            claim: format!(
                "only a new directory for the node, and the options that get the note \
                 `needs-restart`, need a restart. That includes all options in \
                 `{MESSAGE_GENERATION_FILE}`. The version 4 manual also asks for one after any \
                 change to a node's own files"
            ),
            pages: &["4/config-options-summary", "4/conf-overview", "4/config/ref-msg-gen-conf"],
            if_wrong: "the change takes effect untested at the next restart. `eccfg drift` can \
                       show it",
            check: Some(DoctorCheck::Running),
        },
        Assumption {
            claim: "a removed binding lasts until the next restart, and its queued mail moves to \
                    the binding `default`"
                .to_owned(),
            pages: &["4/outbound-mail-multivip-interfaces"],
            if_wrong: "that mail stays in the queue",
            check: None,
        },
        Assumption {
            claim: "a reload can open a port below 1024 if `Capabilities` has \
                    `cap_net_bind_service`"
                .to_owned(),
            pages: &["4/config/ref-capabilities"],
            if_wrong: "the reload fails, or the probe reports the closed port",
            check: None,
        },
    ]
}

fn counters() -> Vec<Assumption> {
    let list = |names: &CounterNames, last: &str| {
        let CounterNames { received, rejected, delivered, failed, queue, ages: [reset, uptime] } =
            names;
        format!(
            "`{received}`, `{rejected}`, `{delivered}`, `{failed}`, `{last}`, `{queue}`, \
             `{reset}` and `{uptime}`"
        )
    };
    vec![
        Assumption {
            claim: format!(
                "if the configuration loads the script `{STATS_SCRIPT}`, an HTTP listener \
                 answers `GET {STATS_PATH}` without a password, and that is safe to poll. The \
                 node prefers port {STATS_PORT}. This needs version 4.4.1 and Supercharger"
            ),
            pages: &["4/http-api-stats"],
            if_wrong: "the node has no counters, and gates are inconclusive",
            check: Some(DoctorCheck::Counters),
        },
        Assumption {
            claim: format!(
                "the response is a JSON object with {}",
                list(&STATS_FIELDS, STATS_DEFERRED)
            ),
            pages: &["4/http-api-stats/summary"],
            if_wrong: "a gate that needs a missing counter is inconclusive",
            check: Some(DoctorCheck::Counters),
        },
        Assumption {
            claim: format!(
                "the console command `{SUMMARY_REQUEST}` prints {}. Polling it can restart the \
                 mail server, so only `ECCFG_METRICS` can run it",
                list(&SUMMARY_LABELS, SUMMARY_DELAYED)
            ),
            pages: &["4/console-commands/summary"],
            if_wrong: "a gate that needs a missing counter is inconclusive",
            check: None,
        },
        Assumption {
            claim: "the count of rejected messages includes each recipient of the probe that is \
                    rejected. The node subtracts those"
                .to_owned(),
            pages: &[],
            if_wrong: "the `rejected` gate misses up to one rejection per second for each \
                       `reject` recipient and endpoint",
            check: None,
        },
        Assumption {
            claim: "the ESMTP listeners reply as RFC 5321 specifies, and tolerate one connection \
                    per second from the probe"
                .to_owned(),
            pages: &["4/esmtp-listener"],
            if_wrong: "a check that fails before a change is only reported. A rate limit that is \
                       reached later reverts a good change",
            check: Some(DoctorCheck::Probe),
        },
    ]
}

fn paths() -> Vec<Assumption> {
    let layout = Layout::new(Path::new("/"));
    let programs = layout.programs();
    let environment = layout.environment();
    let etc = layout.etc();
    vec![
        Assumption {
            claim: format!(
                "the vendor's programs are in `{}`, or in the `PATH`",
                programs.display()
            ),
            pages: &["4/executable/ec-console"],
            if_wrong: "nothing is checked or reloaded, and `eccfg nodes` shows `no-reload`",
            check: Some(DoctorCheck::Console),
        },
        Assumption {
            claim: format!(
                "`{}` consists of shell assignments. `{MAIN_FILE_VARIABLE}` names the main file, \
                 and `{SEARCH_PATH_VARIABLE}` the search path",
                environment.display()
            ),
            pages: &["4/environment-file", "3/3-reference/conf-ecconfigd"],
            if_wrong: "the checks look at other files than the mail server reads",
            check: Some(DoctorCheck::Environment),
        },
        Assumption {
            claim: format!(
                "by default, the mail server looks for a file in `{}`, and then in the \
                 directories `global`, the node's name and `default` of `{WORKING_COPY}`",
                etc.display()
            ),
            pages: &["3/3-reference/conf-ecconfigd", "4/config/ref-ecelerity-conf"],
            if_wrong: "the checks look at other files than the mail server reads",
            check: Some(DoctorCheck::Files),
        },
        Assumption {
            claim: "the mail server reads its files as `ecuser`, and opens them by path at each \
                    reload"
                .to_owned(),
            pages: &["3/3-reference/install-security"],
            if_wrong: "the reload fails, or loads the old files",
            check: Some(DoctorCheck::Permissions),
        },
        Assumption {
            claim: format!(
                "the processes are called `{MAIL_SERVER_PROCESS}` and `{MANAGER_PROCESS}`. Their \
                 start time shows whether a restart has happened"
            ),
            pages: &["4/executable/ecelerity", "4/executable/eccmgr"],
            if_wrong: "`eccfg nodes` keeps showing that a restart is needed",
            check: Some(DoctorCheck::Process),
        },
    ]
}

/// The tables of `docs/momentum.md`, in Markdown.
pub fn page() -> String {
    const MANUALS: &str = "https://support.sparkpost.com/momentum";
    let sections = [
        ("The console", console()),
        ("Checks and reloads", reloads()),
        ("Counters and the probe", counters()),
        ("Paths and processes", paths()),
    ];
    let mut text = String::new();
    for (title, assumptions) in sections {
        text += &format!("\n### {title}\n\n");
        text += "| assumption | manual | if it is wrong | check |\n|---|---|---|---|\n";
        for Assumption { claim, pages, if_wrong, check } in assumptions {
            let links: Vec<String> =
                pages.iter().map(|page| format!("[{page}]({MANUALS}/{page})")).collect();
            let manual = if links.is_empty() { "none".to_owned() } else { links.join(", ") };
            let check = check.map_or("none".to_owned(), |check| format!("`{}`", check.name()));
            text += &format!("| {claim} | {manual} | {if_wrong} | {check} |\n");
        }
    }
    text
}
