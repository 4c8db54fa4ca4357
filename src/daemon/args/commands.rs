//! The administrative subcommands.

use std::path::PathBuf;

use clap::Subcommand;
use ecconfigd_api::MAX_JOIN_TOKEN_DAYS;
use ecconfigd_base::help::examples;
use ecconfigd_base::print::OutputFormat;
use ecconfigd_base::time::parse_lifetime;
use ecconfigd_eccfg::{AccountCommand, PasswordOptions, TokensCommand};
use ecconfigd_validation::ReportFormat;

use super::subversion::{ImportOptions, TakeoverOptions};

/// A command that runs instead of the server.
#[derive(Debug, Subcommand)]
pub(crate) enum HostCommand {
    /// Set an account's password.
    ///
    /// Prompts on a terminal, and otherwise reads the first line of standard input. The change takes effect
    /// immediately, on all members of the cluster.
    #[command(after_help = examples(&[
        "ecconfigd passwd admin",
        "ecconfigd passwd --create --role reader monitoring",
    ]))]
    Passwd {
        /// Create the account if it does not exist, without asking for confirmation.
        #[arg(long)]
        create: bool,
        #[command(flatten)]
        options: PasswordOptions,
    },
    /// List, create, change and remove accounts.
    ///
    /// This is `eccfg account` for root on a server, with the same options. Without a subcommand, lists the accounts.
    #[command(args_conflicts_with_subcommands = true, after_help = examples(&[
        "ecconfigd users",
        "ecconfigd users add --role administrator postmaster",
    ]))]
    Users {
        #[command(subcommand)]
        command: Option<AccountCommand>,
    },
    /// List, admit or remove the servers in the cluster.
    ///
    /// Without a subcommand, shows each member's role, health and replication lag, and any servers that were admitted
    /// but have not joined. Exits with status 1 if a member is unreachable or unhealthy. Queries the server on this
    /// host, or the one at --listen.
    #[command(args_conflicts_with_subcommands = true, after_help = examples(&[
        "ecconfigd members",
        "ecconfigd members --format json",
        "ecconfigd members --address cm2=192.0.2.12",
    ]))]
    Members {
        #[command(subcommand)]
        command: Option<MembersCommand>,
        /// Also try this address for member NAME, until the server restarts. Use it when members have moved and cannot
        /// reach each other to commit the new member list.
        #[arg(long = "address", value_name = "NAME=HOST[:PORT]", value_parser = name_and_address)]
        addresses: Vec<(String, String)>,
        /// Output format.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
        /// Act as a Nagios or Icinga plugin: print one line and exit with status 0 to 3.
        #[arg(long, conflicts_with_all = ["addresses", "format"])]
        nagios: bool,
    },
    /// Manage the tokens of CI jobs, scripts and new nodes.
    ///
    /// This is `eccfg token` for root on a server, with the same options. Without a subcommand, creates a join token:
    /// prints it on standard output, and on standard error the command that sets up the node with it.
    #[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true, after_help = examples(&[
        "ecconfigd token --node mta1",
        "ecconfigd token --node mta2 --subcluster west --expires 2d",
        "ecconfigd token list",
    ]))]
    Token {
        #[command(subcommand)]
        command: Option<TokensCommand>,
        /// The node that may use the token.
        #[arg(long, value_name = "NAME", required = true)]
        node: Option<String>,
        /// The subcluster that the node may join [default: the one that it is registered for, or default].
        #[arg(long, alias = "clustername", value_name = "NAME")]
        subcluster: Option<String>,
        /// How long the token is valid, such as 30m, 1h or 2d [default: 1h, at most 30d].
        #[arg(long, alias = "ttl", value_name = "DURATION")]
        #[arg(value_parser = |text: &str| parse_lifetime(text, MAX_JOIN_TOKEN_DAYS))]
        expires: Option<u64>,
    },
    /// Search the audit log.
    ///
    /// Lists who committed or changed anything on any member, when, and from where, oldest first. Queries the server on
    /// this host, or the one at --listen. On other machines, use `eccfg audit`.
    #[command(after_help = examples(&["ecconfigd audit --count 10", "ecconfigd audit --since yesterday --action account"]))]
    Audit {
        #[command(flatten)]
        options: ecconfigd_eccfg::AuditOptions,
        /// Show only the records about this subcluster.
        #[arg(long, value_name = "NAME")]
        subcluster: Option<String>,
    },
    /// Validate a subcluster's live configuration.
    ///
    /// Pushes are validated automatically. This command checks every file as if it were new, under the rules in
    /// global/ecconfigd.conf, so it also finds existing problems. Exits with status 1 if there are errors.
    #[command(after_help = examples(&[
        "ecconfigd check default",
        "ecconfigd check --format json global",
    ]))]
    Check {
        /// Output format.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: ReportFormat,
        /// The subcluster to validate.
        #[arg(value_name = "SUBCLUSTER")]
        name: String,
    },
    /// Test webhook and mail notifications.
    #[command(subcommand, after_help = examples(&["ecconfigd notify test chat"]))]
    Notify(NotifyCommand),
    /// Continue standalone after losing members or data for good.
    ///
    /// Use it if half of the members or more, the log or a repository cannot be brought back. The server becomes
    /// standalone, with the repositories that it has. Without --force-new-cluster, this only shows what would be lost.
    #[command(after_help = examples(&["ecconfigd recover", "ecconfigd recover --force-new-cluster"]))]
    Recover {
        /// Go ahead. Stop the server first, start it afterward, and add other servers with `eccfg join HOST`.
        #[arg(long)]
        force_new_cluster: bool,
    },
    /// Back up repositories, accounts, key and certificate.
    ///
    /// The server can keep running and accepting changes. The archive is checked for completeness before it gets its
    /// final name. It contains secrets, so only its owner can read it.
    #[command(after_help = examples(&["ecconfigd backup /root/ecconfigd.tar"]))]
    Backup {
        /// Replace the file even if it has what the server lacks, as a newer backup or one of another site does.
        #[arg(long)]
        force: bool,
        /// Write the backup to /var/backups/ecconfigd, which keeps one for each of the last seven days. A timer does this.
        #[arg(long, conflicts_with_all = ["force", "file"])]
        daily: bool,
        /// The tar archive to create, or - for standard output.
        #[arg(value_name = "FILE|-", required_unless_present = "daily")]
        file: Option<PathBuf>,
    },
    /// Check a backup or a state directory for corruption.
    ///
    /// Checks every object reachable from branches and tags and, in a backup, each file's checksum. Prints the latest
    /// revision of each subcluster, and changes nothing. Exits with status 65 if anything is corrupt.
    #[command(after_help = examples(&["ecconfigd verify", "ecconfigd verify /root/ecconfigd.tar"]))]
    Verify {
        /// A backup, - for standard input, or a state directory [default: this server's state directory].
        #[arg(value_name = "FILE|DIRECTORY")]
        target: Option<PathBuf>,
    },
    /// Restore a backup.
    ///
    /// The server must be stopped, and its state directory must be empty. The entire backup is verified first. Start
    /// the server afterward.
    #[command(after_help = examples(&[
        "ecconfigd restore /root/ecconfigd.tar",
        "ecconfigd restore --member /root/ecconfigd.tar",
    ]))]
    Restore {
        /// Rejoin a cluster whose other members are still running, and get the current data from them.
        #[arg(long, conflicts_with = "force_new_cluster")]
        member: bool,
        /// Start a new cluster from the backup, because all members are lost. Never use this while other members are
        /// running, or there will be two clusters.
        #[arg(long)]
        force_new_cluster: bool,
        /// The backup, or - for standard input.
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Restore an earlier global/ecconfigd.conf.
    ///
    /// Use it if the rules lock the administrators out, such as after a break-in.
    /// Shows the diff, asks for confirmation on a terminal, and commits the file as it was in REVISION, regardless
    /// of approvals and writers. No other file changes, and the audit log records it.
    #[command(after_help = examples(&["ecconfigd restore-settings 7"]))]
    RestoreSettings {
        /// A revision of global.
        revision: u64,
    },
    /// Import a Subversion repository as a subcluster.
    ///
    /// Revision numbers are preserved, and the source is not modified. The server can keep running. The import is
    /// atomic, and running it again adds any new revisions. A report lists everything that git stores differently.
    #[command(after_help = examples(&[
        "ecconfigd import-svn --dry-run /srv/svn/default default",
        "ecconfigd import-svn --verify west.dump.gz west",
    ]))]
    ImportSvn(ImportOptions),
    /// Replace the original ecconfigd on this host.
    ///
    /// Migrates history, accounts, permissions and the certificate. Creates a backup first, and stops the original
    /// last. Start with --dry-run.
    #[command(after_help = examples(&[
        "ecconfigd takeover --dry-run",
        "ecconfigd takeover --admin admin,postmaster",
        "ecconfigd takeover --undo",
    ]))]
    Takeover(TakeoverOptions),
    /// Check whether the server on this host is running.
    ///
    /// Requests /livez and /readyz from the server on this host, or the one at --listen. Exits with status 0 if the
    /// server responds, even if it is not ready.
    ///
    /// To see when its certificate expires, run `openssl x509 -noout -enddate -in /var/ecconfigd/apache/server.crt`.
    #[command(after_help = examples(&["ecconfigd ping", "ecconfigd ping --nagios"]))]
    Ping {
        /// Print only errors.
        #[arg(short, long)]
        quiet: bool,
        /// Act as a Nagios or Icinga plugin: print one line and exit with status 0 to 3.
        #[arg(long, conflicts_with_all = ["quiet", "format"])]
        nagios: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum MembersCommand {
    /// Allow a server to join the cluster.
    ///
    /// While approvals are required, `eccfg join` is rejected until you have run this on a member. Its
    /// error shows the name and the key. Root on the admitted server can bypass every rule, so admit only a machine
    /// that you trust.
    #[command(after_help = examples(&[
        "ecconfigd members admit cm3 sha256//47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=",
    ]))]
    Admit {
        /// The server's host name, as listed in global/msgc_server.conf.
        name: String,
        /// The ID of the server's key, which starts with sha256//.
        key: String,
    },
    /// Remove a server from the cluster and revoke its key.
    ///
    /// This works even if global/msgc_server.conf still lists the server. To add it again, run `eccfg join HOST` on it.
    #[command(after_help = examples(&["ecconfigd members remove cm3"]))]
    Remove {
        /// The server to remove.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Send a test notification from this server.
    #[command(after_help = examples(&["ecconfigd notify test chat", "ecconfigd notify test mail"]))]
    Test {
        /// The name of a webhook or mail stanza in global/ecconfigd.conf. An unnamed mail stanza is called `mail`.
        name: String,
    },
}

impl HostCommand {
    /// Whether the command reads or writes a file that belongs to the caller, who may be root. Such a command drops
    /// privileges itself, after opening the file.
    pub(crate) fn opens_callers_file(&self) -> bool {
        matches!(
            self,
            Self::Backup { .. }
                | Self::Verify { .. }
                | Self::Restore { .. }
                | Self::ImportSvn(_)
                | Self::Takeover(_)
        )
    }

    /// Whether the command needs read access to the server's files.
    pub(crate) fn reads_state(&self) -> bool {
        matches!(
            self,
            Self::Users { command: None | Some(AccountCommand::List) }
                | Self::Members { .. }
                | Self::Audit { .. }
                | Self::Token { .. }
                | Self::Notify(_)
                | Self::Check { .. }
                | Self::Recover { .. }
                | Self::RestoreSettings { .. }
                | Self::Backup { .. }
                | Self::Verify { target: None, .. }
        )
    }
}

/// Rewrites the examples of the subcommands that are shared with eccfg.
pub(super) fn with_own_examples(command: clap::Command) -> clap::Command {
    command.mut_subcommands(|subcommand| {
        let Some(help) = subcommand.get_after_help().map(ToString::to_string) else {
            return subcommand;
        };
        subcommand.after_help(
            help.replace("eccfg account", "ecconfigd users")
                .replace("eccfg token", "ecconfigd token"),
        )
    })
}

fn name_and_address(text: &str) -> Result<(String, String), &'static str> {
    let (name, address) = text.split_once('=').ok_or("expected NAME=HOST or NAME=HOST:PORT")?;
    Ok((name.to_owned(), address.to_owned()))
}
