//! Options of the commands that migrate from Subversion.

use std::path::PathBuf;

use ecconfigd_momentum::LiveDirectory;
use ecconfigd_repository::SubclusterName;

#[derive(Debug, clap::Args)]
pub struct ImportOptions {
    /// Read everything and print the report, but change nothing.
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Before importing, read back every file of every revision and compare it with Subversion's checksum.
    #[arg(long)]
    pub verify: bool,
    /// If the subcluster has a different history, replace it. The old history is kept in a tag.
    #[arg(long)]
    pub replace: bool,
    /// The directory that nodes check out, or / for the repository root.
    #[arg(long, value_name = "DIR", default_value_t)]
    pub live_dir: LiveDirectory,
    #[command(flatten)]
    pub conversion: ConversionOptions,
    /// Pass an option to svnrdump or svnadmin, such as the user name. May be repeated.
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true)]
    pub svn_option: Vec<String>,
    /// A repository directory or URL, a dump file (optionally .gz or .zst), or - for a dump on standard input.
    pub source: PathBuf,
    /// The subcluster to import into. It is created if necessary.
    #[arg(value_parser = subcluster_name)]
    pub name: SubclusterName,
}

#[derive(Debug, clap::Args)]
pub struct ConversionOptions {
    /// Map authors to names and email addresses, using the file format of git svn [default: the account names].
    #[arg(long, alias = "authors-file", value_name = "FILE")]
    pub authors: Option<PathBuf>,
    /// The top-level directory that holds the saved running configurations.
    #[arg(long, value_name = "NAME", default_value = "running")]
    pub running: String,
}

#[derive(Debug, clap::Args)]
pub struct TakeoverOptions {
    /// Show the steps and test the backup and the import, but change nothing. Fails if the takeover would fail.
    #[arg(short = 'n', long, alias = "plan", group = "step")]
    pub dry_run: bool,
    /// Switch back to the original. If there are new commits, this requires --export or --force.
    #[arg(long, group = "step")]
    pub undo: bool,
    /// With --undo, export the new commits to this tar archive, as one dump per subcluster.
    #[arg(long, value_name = "FILE", requires = "undo", conflicts_with_all = ["dry_run", "finish"])]
    pub export: Option<PathBuf>,
    /// With --export, what to do with secrets [default: fail if there are any].
    #[arg(long, value_name = "ACTION", value_enum, requires = "export")]
    pub secrets: Option<SecretsAction>,
    /// With --undo, skip the check for new commits, for example if the new repositories are corrupt. They are kept.
    #[arg(long, requires = "undo", conflicts_with_all = ["dry_run", "finish", "export"])]
    pub force: bool,
    /// Make the takeover permanent, so that --undo no longer works. The original's files stay until you delete them.
    #[arg(long, group = "step")]
    pub finish: bool,
    /// Do not import this repository. May be repeated.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["undo", "finish"])]
    pub skip: Vec<String>,
    /// In repository NAME, nodes check out DIR instead of boot. Use / for the root. May be repeated.
    #[arg(long, value_name = "NAME=DIR", value_parser = live_directory, conflicts_with_all = ["undo", "finish"])]
    pub live_dir: Vec<(String, LiveDirectory)>,
    /// Make only these accounts administrators [default: the accounts that svn-access lets commit, or admin].
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["undo", "finish"])]
    pub admin: Vec<String>,
    #[command(flatten)]
    pub conversion: ConversionOptions,
}

/// What an export does with secrets, which nodes that use Subversion cannot decrypt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum SecretsAction {
    /// Export their plaintexts. Anyone who can read the Subversion repository can then read them
    Decrypt,
    /// Leave them out. A file that has become a secret keeps its last version in Subversion
    Omit,
}

fn live_directory(text: &str) -> Result<(String, LiveDirectory), &'static str> {
    let (name, directory) =
        text.split_once('=').ok_or("expected NAME=DIR, such as global=trunk")?;
    Ok((name.to_owned(), directory.parse()?))
}

fn subcluster_name(text: &str) -> Result<SubclusterName, &'static str> {
    SubclusterName::new(text)
        .ok_or("expected a lowercase letter followed by up to 63 lowercase letters, digits, - or _")
}
