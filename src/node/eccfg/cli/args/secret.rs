//! The arguments of `eccfg secret`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use super::{OutputFormat, SubmitOptions};

#[derive(Debug, Subcommand)]
pub enum SecretCommand {
    /// Encrypt a file and schedule it for the next commit.
    ///
    /// The repository stores FILE.age, and each node writes FILE with mode 0600. If FILE is already a secret, it is
    /// replaced.
    #[command(after_help = examples(&[
        "eccfg secret add default/dkim/example.com.key",
        "eccfg secret add --from /root/tls.key default/tls.key",
    ]))]
    Add {
        /// Read the contents from SOURCE, or from standard input if SOURCE is - [default: FILE].
        #[arg(long, value_name = "SOURCE")]
        from: Option<PathBuf>,
        /// File in the working copy, without .age.
        file: PathBuf,
    },
    /// Edit a secret and schedule it for the next commit.
    ///
    /// Runs $VISUAL, $EDITOR or vi. Requires write access to the whole subcluster, and is recorded in the audit log.
    #[command(after_help = examples(&["eccfg secret edit default/database.conf"]))]
    Edit {
        /// Secret to edit.
        file: PathBuf,
    },
    /// Print a committed secret.
    ///
    /// Requires write access to the whole subcluster, and is recorded in the audit log.
    #[command(after_help = examples(&["eccfg secret show default/database.conf"]))]
    Show {
        /// Revision number, commit ID, or a time such as 'tuesday 14:00' [default: the checked-out revision].
        #[arg(short, long, value_name = "REVISION")]
        revision: Option<String>,
        /// Secret to print.
        file: PathBuf,
    },
    /// List the secrets in the working copy.
    #[command(after_help = examples(&["eccfg secret list"]))]
    List {
        /// Output format.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
    },
    /// Delete a secret and schedule the deletion.
    #[command(after_help = examples(&["eccfg secret remove default/dkim/example.com.key"]))]
    Remove {
        /// Secret to delete.
        file: PathBuf,
    },
    /// Print the public key, for use with age(1).
    ///
    /// Creates the subcluster's key if it has none yet.
    #[command(after_help = examples(&["eccfg secret recipient", "eccfg secret recipient --global"]))]
    Recipient(KeyOwner),
    /// List the current and old keys.
    #[command(after_help = examples(&["eccfg secret keys"]))]
    Keys {
        #[command(flatten)]
        owner: KeyOwner,
        /// Output format.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
    },
    /// Create a new key and commit the re-encrypted secrets.
    ///
    /// The old key stays valid until you destroy it. The secrets themselves do not change.
    #[command(after_help = examples(&["eccfg secret rotate-key", "eccfg secret rotate-key --global"]))]
    RotateKey(RotateKeyOptions),
    /// Destroy an old key.
    ///
    /// Secrets in revisions that use the key become unreadable, so you can no longer roll back to them. A key that
    /// the latest revision, a rollout, a hold or a proposal needs cannot be destroyed.
    #[command(after_help = examples(&["eccfg secret destroy-key age1qyqszqgp"]))]
    DestroyKey {
        #[command(flatten)]
        owner: KeyOwner,
        /// Do not prompt for confirmation.
        #[arg(short, long)]
        yes: bool,
        /// Key to destroy, as listed by `eccfg secret keys`.
        key: String,
    },
}

#[derive(Clone, Copy, Debug, Args)]
pub struct KeyOwner {
    /// Act on `global` instead of this node's subcluster.
    #[arg(long)]
    pub global: bool,
}

#[derive(Debug, Args)]
pub struct RotateKeyOptions {
    #[command(flatten)]
    pub owner: KeyOwner,
    #[command(flatten)]
    pub submit: SubmitOptions,
}
