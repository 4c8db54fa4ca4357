//! The options of `eccfg grep`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub struct GrepOptions {
    /// Treat PATTERN as plain text.
    #[arg(short = 'F', long)]
    pub fixed_strings: bool,

    /// Match only whole words, so that 192.0.2.1 does not find 192.0.2.10.
    #[arg(short, long)]
    pub word_regexp: bool,

    /// Print only the names of the files.
    #[arg(short = 'l', long)]
    pub files_with_matches: bool,

    /// The options of grep(1) that ask for what this command always does.
    #[arg(short = 'i', long = "ignore-case", short_aliases = ['E', 'n', 'r', 'R'], hide = true)]
    pub implied: bool,

    /// Extended regular expression, as for `grep -E`. Case is ignored.
    pub pattern: String,

    /// Files, directories or glob patterns to search in each subcluster [default: all].
    #[arg(value_name = "PATH")]
    pub paths: Vec<PathBuf>,
}
