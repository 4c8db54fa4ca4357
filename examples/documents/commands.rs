//! The programs that have a manual page.

use clap::{Command, CommandFactory};

/// Each program's command line, and the handwritten sections of its page.
pub fn all() -> [(Command, &'static str); 4] {
    ecconfigd_base::version::init(env!("ECCONFIGD_VERSION"));
    [
        (ecconfigd::daemon::command(), include_str!("../../docs/man/ecconfigd.8")),
        (
            ecconfigd_tls::create_ssl_cert::Arguments::command(),
            include_str!("../../docs/man/create_ssl_cert.8"),
        ),
        (ecconfigd_eccfg::command(), include_str!("../../docs/man/eccfg.8")),
        (ecconfigd_ctl(), include_str!("../../docs/man/ecconfigd_ctl.8")),
    ]
}

/// The command line of compat/ecconfigd_ctl, which is a shell script.
fn ecconfigd_ctl() -> Command {
    let actions = [
        ("start", "Start the server and wait until it responds"),
        ("stop", "Stop the server after active requests finish"),
        ("restart", "Restart the server and wait until it responds"),
        ("status", "Show whether the server is running"),
    ];
    Command::new("ecconfigd_ctl")
        .version(ecconfigd_base::version::full())
        .about("Start, stop or restart the configuration server")
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .disable_version_flag(true)
        .subcommand_required(true)
        .subcommands(actions.map(|(name, about)| Command::new(name).about(about)))
}
