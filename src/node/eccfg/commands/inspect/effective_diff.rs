//! `eccfg diff --effective`: shows which effective values change, for which scopes and nodes.

use ecconfigd_api::{ComparedValue, EffectiveDiff};
use ecconfigd_base::message::Label;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_worktree::read_tree;
use git2::Commit;
use serde::Serialize;

use super::eval::Versions;
use crate::Error;
use crate::cli::args::DiffOptions;
use crate::history::RangeArgument;
use crate::output::Output;
use crate::output::color::{Highlight, PaintedText};
use crate::output::printer::CommandReport;
use crate::session::Session;
use crate::validate::nodes::{reported, reported_and_own};
use crate::validate::{Comparison, GitClone};

/// What to compare, and how to show it.
pub struct EffectiveView {
    nodes: Vec<NodeProfile>,
    selected: Option<String>,
}

impl EffectiveView {
    /// Requests the list of nodes. Without it, nodes are inferred from the directories.
    pub fn new(session: &Session, options: &DiffOptions) -> Result<Self, Error> {
        let working_copy = session.working_copy()?;
        let nodes = match options.node {
            Some(_) => reported_and_own(session, &working_copy)?,
            None => reported(session, &working_copy).unwrap_or_default(),
        };
        Ok(Self::of_nodes(nodes, options))
    }

    /// Evaluates these nodes, and those that the directories suggest.
    pub fn of_nodes(nodes: Vec<NodeProfile>, options: &DiffOptions) -> Self {
        Self { nodes, selected: options.node.clone() }
    }

    /// Compares the effective values.
    pub fn compare(&self, comparison: &Comparison<'_>) -> Result<EffectiveDiff, Error> {
        comparison.effective_diff(&self.nodes, self.selected.as_deref())
    }
}

impl CommandReport for EffectiveDiff {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let mut text = PaintedText::default();
        write(self, &mut text);
        output.print_painted(&text)
    }
}

/// Runs `eccfg diff --effective` in a git clone. Only pushed commits have revision numbers.
///
/// # Errors
/// If a revision does not exist, a file cannot be read, or an option needs a node's working copy.
pub fn run_in_clone(
    session: &Session,
    options: &DiffOptions,
    clone: &GitClone,
) -> Result<EffectiveDiff, Error> {
    if options.server || !options.files.is_empty() {
        return Err(Error::usage(
            "--server and file names are not supported in a git clone",
            [
                "to compare all files with the previous revision, run `eccfg diff --effective -r PREV`",
            ],
        ));
    }
    let mut parts = clone.parts()?;
    let range = options.revision.join(":");
    if options.change.is_some() || !range.is_empty() {
        let own = &mut parts[0];
        let history = Versions::load(own)?.ok_or_else(Versions::missing)?;
        let repository = own.repository;
        let files = |commit: &Commit<'_>| read_tree(repository, Some(commit.tree_id()));
        if let Some(change) = &options.change {
            let commit = history.find_change(change)?.commit;
            let parent = commit.parent(0).ok().map(|parent| parent.tree_id());
            own.before = read_tree(repository, parent)?;
            own.after = files(&commit)?;
        } else {
            let RangeArgument { from, to, .. } = RangeArgument::parse(&range);
            own.before = files(&history.find(from)?.commit)?;
            if let Some(to) = to {
                own.after = files(&history.find_last(to)?.commit)?;
            }
        }
        // The revisions are those of one repository.
        parts[1..].iter_mut().for_each(|part| part.after = part.before.clone());
    }
    if let Some(warning) = GitClone::missing_global(&parts) {
        session.output.warn(warning);
    }
    let view = EffectiveView { nodes: Vec::new(), selected: options.node.clone() };
    view.compare(&Comparison::new(&clone.subcluster().unwrap_or_default(), &parts))
}

fn write(diff: &EffectiveDiff, text: &mut PaintedText) {
    for stanza in &diff.stanzas {
        text.paint(Highlight::FileHeader, stanza.line());
        text.push("\n");
        stanza.options.iter().for_each(|option| text.push(format!("  {option}\n")));
    }
    for change in &diff.changes {
        text.paint(Highlight::FileHeader, change.line());
        text.push(format!("\n  {}\n", change.extent()));
        let before = origin(&change.before);
        let after = origin(&change.after);
        text.push(match (&change.before.value, &change.after.value) {
            (_, None) => format!("  was from {before}\n"),
            (Some(_), _) if before != after => format!("  from {after} (was {before})\n"),
            _ => format!("  from {after}\n"),
        });
    }
    if diff.omitted > 0 {
        text.push(format!(
            "and {} more (to narrow the list, name files or use --node)\n",
            diff.omitted
        ));
    }
    if !diff.has_changes() {
        text.push(if diff.notes.is_empty() {
            "No effective changes.\n"
        } else {
            "No effective changes in what could be compared.\n"
        });
    }
    // These are part of the result, so `--quiet` and redirection must not lose them.
    diff.notes.iter().for_each(|note| text.push(Label::Note.line(&note.text) + "\n"));
}

fn origin(value: &ComparedValue) -> String {
    let place = value.location.as_deref().unwrap_or("the default");
    format!("{place}{}", if value.has_other_locations { " and elsewhere" } else { "" })
}
