//! The options of the commands for coming over from Subversion.

use std::path::PathBuf;

use ecconfigd_momentum::LiveDirectory;
use ecconfigd_repository::SubclusterName;

#[derive(Debug, clap::Args)]
pub struct ImportOptions {
    /// Read everything and print the report, but change nothing.
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Read every file of every revision back first, and compare it with Subversion's checksum.
    #[arg(long)]
    pub verify: bool,
    /// If the subcluster has another history, have this one go live in its place. The other is kept in a tag.
    #[arg(long)]
    pub replace: bool,
    /// The directory of the repository that nodes check out, or / for its root.
    #[arg(long, value_name = "DIR", default_value_t)]
    pub live_dir: LiveDirectory,
    #[command(flatten)]
    pub conversion: ConversionOptions,
    /// An option for svnrdump or svnadmin, such as the one for the name of the user. May be repeated.
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true)]
    pub svn_option: Vec<String>,
    /// The directory of a repository, its URL, a dump (also .gz or .zst), or - for a dump on the standard input.
    pub source: PathBuf,
    /// The subcluster. It is created if there is none.
    #[arg(value_parser = subcluster_name)]
    pub name: SubclusterName,
}

#[derive(Debug, clap::Args)]
pub struct ConversionOptions {
    /// Names and addresses of authors, in the form that git svn takes [default: the names of their accounts].
    #[arg(long, alias = "authors-file", value_name = "FILE")]
    pub authors: Option<PathBuf>,
    /// The directory beside boot that has the running configurations.
    #[arg(long, value_name = "NAME", default_value = "running")]
    pub running: String,
}

#[derive(Debug, clap::Args)]
pub struct TakeoverOptions {
    /// Print every step, try the backup and the import, and change nothing. Fails if the takeover would.
    #[arg(long, alias = "dry-run", group = "step")]
    pub plan: bool,
    /// Bring the original back. Refused if there are commits since, unless they are exported.
    #[arg(long, group = "step")]
    pub undo: bool,
    /// With --undo: write the commits since into this tar archive, a dump for each subcluster.
    #[arg(long, value_name = "FILE", requires = "undo", conflicts_with_all = ["plan", "finish"])]
    pub export: Option<PathBuf>,
    /// With --undo: do not look for commits since, as when the new repositories are damaged. These are kept.
    #[arg(long, requires = "undo", conflicts_with_all = ["plan", "finish", "export"])]
    pub force: bool,
    /// Give up --undo. The original's files stay until you delete them.
    #[arg(long, group = "step")]
    pub finish: bool,
    /// Do not import this repository. May be repeated.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["undo", "finish"])]
    pub skip: Vec<String>,
    /// Nodes check out DIR of the repository NAME instead of boot; / is its root. May be repeated.
    #[arg(long, value_name = "NAME=DIR", value_parser = live_directory, conflicts_with_all = ["undo", "finish"])]
    pub live_dir: Vec<(String, LiveDirectory)>,
    /// Make these accounts the administrators, and no others [default: those that svn-access lets commit, or admin].
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["undo", "finish"])]
    pub admin: Vec<String>,
    #[command(flatten)]
    pub conversion: ConversionOptions,
}

fn live_directory(text: &str) -> Result<(String, LiveDirectory), &'static str> {
    let (name, directory) =
        text.split_once('=').ok_or("expected NAME=DIR, such as global=trunk")?;
    Ok((name.to_owned(), directory.parse()?))
}

pub fn subcluster_name(text: &str) -> Result<SubclusterName, &'static str> {
    SubclusterName::new(text)
        .ok_or("that is a lower-case letter, then up to 63 lower-case letters, digits, - and _")
}
