//! What Subversion has in the newest revision and git keeps otherwise or not at all: the report of an import.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::is_subversion_metadata;

use super::Error;
use super::branches::{CONTAINERS, SvnBranches};
use super::directory::{SvnNode, join};
use super::file_system::FileSystem;
use super::text_store::TextStore;
use super::trees::Trees;

/// Maximum number of paths that are listed for one finding.
const MAX_LISTED: usize = 20;
/// Maximum number of files and directories: a few copies of copies would make billions.
const MAX_NODES: usize = 500_000;

#[derive(Default)]
pub struct Survey {
    /// The path of the live directory.
    live: String,
    /// Paths, by what became of them.
    findings: BTreeMap<String, Vec<String>>,
    pub empty_directories: BTreeSet<String>,
    /// The files that stop the import, each with the reason.
    obstacles: Vec<String>,
    nodes: usize,
}

impl Survey {
    /// Fails if the live configuration would lack a file.
    pub fn of(files: &FileSystem, branches: &SvnBranches, trees: &Trees) -> Result<Self, Error> {
        let Some(boot) = branches.live_directory(files)? else {
            let found = files.root().entries(&files.texts)?.into_keys().take(MAX_LISTED).collect();
            return Err(Error::NoLiveDirectory { directory: branches.live.clone(), found });
        };
        let mut survey = Self { live: branches.live.as_str().to_owned(), ..Self::default() };
        survey.visit(&files.texts, trees, boot, "")?;
        if !survey.obstacles.is_empty() {
            return Err(Error::Refused(format!(
                "some files cannot be imported; delete or rename them in Subversion\n  {}",
                survey.obstacles.join("\n  ")
            )));
        }
        for (path, branch) in &branches.by_path {
            survey.note(
                "Directories that are branches and tags now",
                format!("{} -> {}", if path.is_empty() { "/" } else { path }, branch.reference),
            );
        }
        for (path, why) in &trees.left_out {
            let heading = match is_subversion_metadata(path.as_bytes()) {
                true => "Left out of all revisions",
                false => "Left out of earlier revisions or of other branches",
            };
            survey.note(heading, format!("{path} {why}"));
        }
        if !survey.live.is_empty() {
            survey.note_loose_files(&files.texts, files.root(), "")?;
        }
        Ok(survey)
    }

    /// The lines of the report.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (what, paths) in &self.findings {
            lines.push(format!("{what}:"));
            lines.extend(paths.iter().take(MAX_LISTED).map(|path| format!("    {path}")));
            lines.extend(
                (paths.len() > MAX_LISTED)
                    .then(|| format!("    and {} more", paths.len() - MAX_LISTED)),
            );
        }
        lines.iter().map(|line| line.chars().map(printable_char).collect()).collect()
    }

    fn note(&mut self, what: &str, path: String) {
        self.findings.entry(what.to_owned()).or_default().push(path);
    }

    /// Returns whether this is a file, or there is one below it.
    fn visit(
        &mut self,
        texts: &TextStore,
        trees: &Trees,
        node: SvnNode,
        path: &str,
    ) -> Result<bool, Error> {
        self.nodes += 1;
        if self.nodes > MAX_NODES {
            return Err(Error::Refused(format!(
                "the newest revision has more than {MAX_NODES} files"
            )));
        }
        for (name, value) in node.properties(texts)? {
            let value = String::from_utf8_lossy(&value).trim().replace('\n', ", ");
            self.note(
                &format!("{name} {}", fate_of(&name)),
                format!("{} ({value:.200})", join(&self.live, path)),
            );
        }
        let mut has_files = !node.is_directory();
        for (name, below) in node.entries(texts)? {
            let path = join(path, &name);
            let is_empty = below.is_directory() && below.entries(texts)?.is_empty();
            match trees.obstacle(texts, below, &path)? {
                None => has_files |= self.visit(texts, trees, below, &path)?,
                Some(_) if is_empty || is_subversion_metadata(name.as_bytes()) => {}
                Some(why) => self
                    .obstacles
                    .push(format!("{:?} in the newest revision {why}", join(&self.live, &path))),
            }
        }
        if !has_files && !path.is_empty() {
            self.empty_directories.insert(path.to_owned());
            self.note(
                "Empty directories are not kept; commit a file .keep in one that new nodes need",
                join(&self.live, path),
            );
        }
        Ok(has_files)
    }

    fn note_loose_files(
        &mut self,
        texts: &TextStore,
        directory: SvnNode,
        path: &str,
    ) -> Result<(), Error> {
        for (name, node) in directory.entries(texts)? {
            let path = join(path, &name);
            if !node.is_directory() {
                self.note("Files that are in no branch are not kept", path);
            } else if CONTAINERS.contains(&path.as_str()) {
                self.note_loose_files(texts, node, &path)?;
            }
        }
        Ok(())
    }
}

fn fate_of(property: &str) -> &'static str {
    match property {
        "svn:executable" => "is the mode of the file now",
        "svn:special" => "is a symbolic link now",
        "svn:eol-style" => "was applied as in a checkout on Linux; later commits are not converted",
        "svn:keywords" => "is not kept; words such as $Id$ are no longer expanded",
        "svn:externals" => {
            "is not kept; nodes get global by themselves, anything else has to be committed"
        }
        "svn:ignore" | "svn:global-ignores" => {
            "is not kept; commit these patterns in a file .gitignore there"
        }
        "svn:mime-type" => "is not kept; binary files are known by their content",
        _ => "is not kept",
    }
}
