//! The import report: everything in the latest revision that git stores differently or not at all.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::is_subversion_metadata;

use super::Error;
use super::branches::{CONTAINERS, SvnBranches};
use super::directory::{SvnNode, join};
use super::file_system::FileSystem;
use super::ignores::gitignore;
use super::text_store::TextStore;
use super::trees::Trees;

/// Maximum number of paths that are listed for one finding.
const MAX_LISTED: usize = 20;
/// Maximum number of files and directories. A few nested copies could otherwise produce billions.
const MAX_NODES: usize = 500_000;

#[derive(Default)]
pub struct ImportSurvey {
    /// The path of the live directory.
    live: String,
    /// Paths, grouped by the heading that describes what happened to them.
    findings: BTreeMap<String, Vec<String>>,
    pub empty_directories: BTreeSet<String>,
    /// The files that block the import, each with a reason.
    obstacles: Vec<String>,
    nodes: usize,
}

impl ImportSurvey {
    /// Fails if the live configuration would lack a file.
    pub fn of(files: &FileSystem, branches: &SvnBranches, trees: &Trees) -> Result<Self, Error> {
        let Some(boot) = branches.live_directory(files)? else {
            let found = files.root().entries(&files.texts)?.into_keys().take(MAX_LISTED).collect();
            return Err(Error::NoLiveDirectory { directory: branches.live.clone(), found });
        };
        let mut survey = Self { live: branches.live.as_str().to_owned(), ..Self::default() };
        survey.visit(&files.texts, trees, boot, "")?;
        if !survey.obstacles.is_empty() {
            return Err(Error::Rejected(
                Message::new("some files cannot be imported")
                    .quote(&survey.obstacles)
                    .hint("delete or rename them in Subversion, and try again"),
            ));
        }
        for (path, branch) in &branches.by_path {
            survey.note(
                "Directories converted to branches and tags",
                format!("{} -> {}", if path.is_empty() { "/" } else { path }, branch.reference),
            );
        }
        for (path, reason) in &trees.omitted {
            let heading = if is_subversion_metadata(path.as_bytes()) {
                "Omitted from all revisions"
            } else {
                "Omitted from earlier revisions or other branches"
            };
            survey.note(heading, format!("{path} {reason}"));
        }
        if !survey.live.is_empty() {
            survey.note_loose_files(&files.texts, files.root(), "")?;
        }
        Ok(survey)
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (what, paths) in &self.findings {
            lines.push(format!("{what}:"));
            lines.extend(paths.iter().take(MAX_LISTED).map(|path| format!("    {path}")));
            if paths.len() > MAX_LISTED {
                lines.push(format!("    and {} more", paths.len() - MAX_LISTED));
            }
        }
        lines.iter().map(|line| line.chars().map(printable_char).collect()).collect()
    }

    fn note(&mut self, what: &str, path: String) {
        self.findings.entry(what.to_owned()).or_default().push(path);
    }

    /// Returns whether this node is a file or contains one.
    fn visit(
        &mut self,
        texts: &TextStore,
        trees: &Trees,
        node: SvnNode,
        path: &str,
    ) -> Result<bool, Error> {
        self.nodes += 1;
        if self.nodes > MAX_NODES {
            return Err(Error::Rejected(
                format!("the latest revision has more than {MAX_NODES} files").into(),
            ));
        }
        for (name, value) in node.properties(texts)? {
            let value = String::from_utf8_lossy(&value).trim().replace('\n', ", ");
            self.note(
                &format!("{name} {}", describe_conversion(&name)),
                format!("{} ({value:.200})", join(&self.live, path)),
            );
        }
        let mut has_files = !node.is_directory() || gitignore(texts, node)?.is_some();
        for (name, child) in node.entries(texts)? {
            let path = join(path, &name);
            let is_empty = child.is_directory() && child.entries(texts)?.is_empty();
            match trees.obstacle(texts, child, &path)? {
                None => has_files |= self.visit(texts, trees, child, &path)?,
                Some(_) if is_empty || is_subversion_metadata(name.as_bytes()) => {}
                Some(reason) => self
                    .obstacles
                    .push(format!("{:?} in the latest revision {reason}", join(&self.live, &path))),
            }
        }
        if !has_files && !path.is_empty() {
            self.empty_directories.insert(path.to_owned());
            self.note(
                "Empty directories are not kept (commit a .keep file in any that new nodes need)",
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
                self.note("Files outside any branch are not kept", path);
            } else if CONTAINERS.contains(&path.as_str()) {
                self.note_loose_files(texts, node, &path)?;
            }
        }
        Ok(())
    }
}

fn describe_conversion(property: &str) -> &'static str {
    match property {
        "svn:executable" => "is now the file mode",
        "svn:special" => "is now a symbolic link",
        "svn:eol-style" => {
            "was applied as in a checkout on Linux; files that you commit from now on keep their line endings"
        }
        "svn:keywords" => "is not kept; keywords such as $Id$ are no longer expanded",
        "svn:externals" => {
            "is not kept; nodes fetch global automatically, but other externals must be committed"
        }
        "svn:ignore" | "svn:global-ignores" => "is now a .gitignore, unless the directory has one",
        "svn:mime-type" => "is not kept; binary files are detected by their content",
        _ => "is not kept",
    }
}
