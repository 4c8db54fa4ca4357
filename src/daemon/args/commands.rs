//! The commands that administrators run beside the server.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use ecconfigd_accounts::Role;
use ecconfigd_base::print::OutputFormat;
use ecconfigd_repository::SubclusterName;
use ecconfigd_validation::ReportFormat;

use super::subversion::{self, ImportOptions, TakeoverOptions};
use crate::daemon::commands::create_token::parse_time;

/// What to do instead of serving.
#[derive(Debug, Subcommand)]
pub(crate) enum HostCommand {
    /// Set the password of an account, or make an account.
    ///
    /// Asks on a terminal; otherwise reads the first line of the standard input. A running server
    /// notices.
    Passwd(PasswdOptions),
    /// List the accounts: role, last login at this server, and where the password is from.
    #[command(args_conflicts_with_subcommands = true)]
    Users {
        #[command(subcommand)]
        command: Option<UsersCommand>,
        /// The same as `users delete`.
        #[arg(long, value_name = "NAME", hide = true)]
        delete: Option<String>,
    },
    /// List the servers of the cluster, how they are and how far they have come, and who was admitted
    /// and is no member: exit code 1 if a member does not answer.
    ///
    /// Asks the server of this machine, or where --listen says.
    Members {
        /// Put a server out of the cluster instead: its key opens nothing any more at any member,
        /// whether it is listed or not. It comes back by eccfg join alone.
        #[arg(long, value_name = "NAME")]
        put_out: Option<String>,
        /// Have the server look for the member NAME at this address, too, until it is restarted:
        /// when members have moved, do not find each other, and so take no commit of a new list.
        #[arg(long, value_name = "NAME=HOST[:PORT]", value_parser = name_and_address,
              conflicts_with = "put_out")]
        at: Vec<(String, String)>,
        /// For people, or for programs.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t,
              conflicts_with_all = ["put_out", "at"])]
        format: OutputFormat,
        /// Answer as a plug-in of Nagios or Icinga does: one line, and exit code 0 to 3.
        #[arg(long, conflicts_with_all = ["put_out", "at", "format"])]
        nagios: bool,
    },
    /// Print a token with which one node registers itself, once: eccfg bootstrap --token TOKEN.
    ///
    /// So whoever sets up nodes needs no password. Asks the server of this machine, or where --listen says.
    Token {
        /// The name of the node.
        #[arg(long, value_name = "NAME")]
        node: String,
        /// How long the token is valid, such as 30m, 1h or 2d.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = parse_time)]
        valid_for: Duration,
    },
    /// List who changed accounts, roles, members, overrides, certificates and subclusters, when and from
    /// where: on all servers of the cluster, the newest last.
    ///
    /// Commits are not in it: eccfg log has them. Asks the server of this machine, or where --listen says.
    Audit {
        /// How many changes to list.
        #[arg(long, value_name = "N", default_value_t = 100)]
        count: usize,
    },
    /// Check the live configuration of a subcluster, all files as if they were new: exit code 1 if it has
    /// errors.
    ///
    /// Pushes are checked by themselves. This tells what stood there before, and what the rules in
    /// global/ecconfigd.conf make of it.
    Check {
        /// For people, for scripts, for code scanning, or for GitHub Actions.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: ReportFormat,
        /// The subcluster.
        #[arg(value_name = "SUBCLUSTER")]
        name: String,
    },
    /// Try the webhooks and mails that global/ecconfigd.conf names.
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// Let this server go on alone when most of the others are lost for good.
    ///
    /// What only they had is lost. The server must be stopped; start it afterwards, and let others
    /// in again with eccfg join. Never do it while the others may come back: they would go on
    /// without this one.
    Recover {
        /// Yes, it is to be so.
        #[arg(long, required = true)]
        force_new_cluster: bool,
    },
    /// Write all that this server has into one archive: repositories, accounts, key and
    /// certificate.
    ///
    /// The server may be running, and changes may come in. What the archive's references lead to is
    /// in it; that is checked before the file gets its name. It holds secrets: only its owner may
    /// read it.
    Backup {
        /// Leave out what this earlier backup has, which is then needed for a restore.
        #[arg(long, value_name = "FILE")]
        since: Option<PathBuf>,
        /// The archive, in the form of tar; - is the standard output.
        #[arg(value_name = "FILE|-")]
        file: PathBuf,
    },
    /// Check that a backup, or what lies in a directory, is whole: exit code 0 if it is.
    ///
    /// Of a backup the sum of each file, and in any case everything that branches and tags lead to.
    /// Changes nothing, and tells the newest revision of each subcluster.
    Verify {
        /// An earlier backup that this one builds on. May be repeated.
        #[arg(long, value_name = "FILE")]
        base: Vec<PathBuf>,
        /// A backup, - for one on the standard input, or a directory like /var/ecconfigd [default:
        /// what this server has].
        #[arg(value_name = "FILE|DIRECTORY")]
        what: Option<PathBuf>,
    },
    /// Put a backup back, into the directory of a server that is stopped and has nothing.
    ///
    /// All of it is checked first. Start the server afterwards.
    Restore {
        /// An earlier backup that this one builds on. May be repeated.
        #[arg(long, value_name = "FILE")]
        base: Vec<PathBuf>,
        /// It was a member of a cluster and others of them live: it becomes one again, with another
        /// number, and gets everything from them.
        #[arg(long, conflicts_with = "force_new_cluster")]
        member: bool,
        /// It was a member of a cluster that is lost as a whole: it begins anew with what the
        /// backup has, and others join it. Never do it while others live: there would be two
        /// clusters.
        #[arg(long)]
        force_new_cluster: bool,
        /// The backup; - is the standard input.
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Import the history of a Subversion repository as a subcluster, with the same revision numbers.
    ///
    /// The server may be running. The source is only read; a second run adds what is new in it. All is imported or
    /// nothing, and a report tells what git keeps otherwise.
    ImportSvn(ImportOptions),
    /// Print the revisions since an import as a dump for svnadmin load.
    ///
    /// With it the old server goes on serving the nodes that have not moved yet.
    ExportSvn {
        /// The newest revision that Subversion has [default: the last imported one].
        #[arg(long, value_name = "REVISION")]
        after: Option<u64>,
        /// The subcluster.
        #[arg(value_parser = subversion::subcluster_name)]
        name: SubclusterName,
    },
    /// Take the place of the original ecconfigd on this host: histories, accounts, rights and certificate.
    ///
    /// Makes a backup first, and stops the original last. Begin with --plan.
    Takeover(TakeoverOptions),
    /// Ask the server on this machine whether it is well: exit code 0 if it answers.
    ///
    /// Asks /livez where it listens, or where --listen says, and /readyz whether it can serve.
    Ping {
        /// Say nothing if it answers.
        #[arg(short, long)]
        quiet: bool,
        /// Answer as a plug-in of Nagios or Icinga does: one line, and exit code 0 to 3.
        #[arg(long, conflicts_with = "quiet")]
        nagios: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Send a test from this server, and tell whether it was taken.
    Test {
        /// The name of the stanza, or `mail` for such a stanza without one.
        name: String,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct PasswdOptions {
    /// Make the account if there is none of this name. On a terminal you are asked.
    #[arg(long)]
    pub(crate) create: bool,
    #[command(flatten)]
    pub(crate) account: AccountOptions,
}

#[derive(Debug, clap::Args)]
pub(crate) struct AccountOptions {
    /// What the account may do: administrator, service (read, and save running configurations) or
    /// reader [default: its role, or reader if it is new].
    #[arg(long)]
    pub(crate) role: Option<Role>,
    /// Take a password that is easy to guess.
    #[arg(long)]
    pub(crate) force: bool,
    /// The account's name.
    pub(crate) name: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UsersCommand {
    /// Make an account, and set its password: the same as `passwd --create`, for new names only.
    #[command(alias = "create")]
    Add(AccountOptions),
    /// Delete an account. A running server notices, and tells the other members of its cluster.
    #[command(aliases = ["remove", "rm", "del"])]
    Delete {
        /// The account's name.
        name: String,
    },
}

impl HostCommand {
    /// Whether the command reads or writes a file of the caller, who may be root. Such a command
    /// gives up the rights of root itself, after it has opened that file.
    pub(crate) fn has_archive(&self) -> bool {
        matches!(
            self,
            Self::Backup { .. }
                | Self::Verify { .. }
                | Self::Restore { .. }
                | Self::ImportSvn(_)
                | Self::Takeover(_)
        )
    }

    /// Whether the command tells what the server's files say.
    pub(crate) fn reads_state(&self) -> bool {
        matches!(
            self,
            Self::Users { command: None, delete: None }
                | Self::Members { .. }
                | Self::Audit { .. }
                | Self::Token { .. }
                | Self::Notify(_)
                | Self::Check { .. }
                | Self::Recover { .. }
                | Self::ExportSvn { .. }
                | Self::Backup { .. }
                | Self::Verify { what: None, .. }
        )
    }
}

fn name_and_address(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('=').ok_or("write NAME=HOST or NAME=HOST:PORT")?;
    Ok((parts.0.to_owned(), parts.1.to_owned()))
}
