//! The queries of `eccfg eval`, `eccfg files` and `eccfg diff --effective`, which the server's API shares.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::sync::Arc;

use ecconfigd_api::{
    DiffNote, EffectiveDiff, FileList, Inspection, InspectionResult, ListedFile, UnusedPath,
    ValueOrigin,
};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_evaluate::options::similar;
use ecconfigd_evaluate::{
    ChangedFile, ChangedFileKind, Configuration, Gap, GapCause, Location, NodeId, NodeProfile,
    NodeSet, OptionQuery, QueryError,
};
use ecconfigd_momentum::{is_node_name, is_same_node};

use super::{FileAnalysis, Files, Format, Site};

/// Maximum number of files that are listed for a node. Includes can multiply a few files to many.
const MAX_LISTED_FILES: usize = 10_000;
/// Maximum number of values whose revision and author are looked up.
const MAX_BLAMED: usize = 20;
/// Maximum number of nodes that an error lists.
const MAX_LISTED_NODES: usize = 10;

/// What to find out about the configuration.
#[derive(Clone, Debug)]
pub enum SiteQuery {
    /// The effective values in a scope.
    Values(Box<OptionQuery>),
    /// The files that a node reads.
    Files,
    /// The files that no node uses. This concerns all nodes, so it ignores a selected one.
    Unused,
}

/// Why a query has no result.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum InspectionError {
    /// The scope or the option is invalid or unknown.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The node's name is malformed.
    InvalidNode(String),
    /// The node has not reported, and no directory suggests it.
    #[error(transparent)]
    UnknownNode(#[from] UnknownNode),
    /// There are several nodes, and none is selected. Contains the name of one.
    NodeRequired(String),
    /// A file cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl ToMessage for InspectionError {
    fn to_message(&self) -> Message {
        match self {
            Self::Query(error) => error.to_message(),
            Self::InvalidNode(name) => Message::new(format!("invalid node name {name:?}")),
            Self::UnknownNode(error) => error.to_message(),
            Self::NodeRequired(name) => {
                Message::new(format!("a node must be specified, such as {name}"))
            }
            Self::Io(source) => source.to_message(),
        }
    }
}

/// A name that matches no node.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UnknownNode(Message);

impl ToMessage for UnknownNode {
    fn to_message(&self) -> Message {
        self.0.clone()
    }
}

impl UnknownNode {
    fn new(name: &str, known: &BTreeSet<String>) -> Self {
        let mut message = Message::new(format!("node {name:?} not found"));
        if !known.is_empty() {
            let names = Vec::from_iter(known.iter().map(|name| name.as_bytes().to_vec()));
            let names = printable_truncated_list(&names, MAX_LISTED_NODES);
            message = message.note(format!("known nodes: {names}"));
        }
        if let Some(similar) = similar(name, known.iter().map(String::as_str)) {
            message = message.hint(format!("did you mean {similar:?}?"));
        }
        Self(message)
    }
}

/// Runs a query for one node, or else for the `known` nodes and those that the directories suggest. The caller fills
/// in what needs the history: the revisions, the uncommitted files and [`origins_to_blame`].
pub fn inspect(
    files: &dyn Files,
    known: &[NodeProfile],
    node: Option<&str>,
    query: &SiteQuery,
) -> Result<Inspection, InspectionError> {
    let mut warnings = Vec::new();
    let selected = match node {
        Some(name) if !matches!(query, SiteQuery::Unused) => {
            Some(profile_of(name, known, &[files], &mut warnings)?)
        }
        _ => None,
    };
    let nodes = selected.as_ref().map_or(known, std::slice::from_ref);
    let files = ForNodes { files, nodes, are_all: selected.is_some() };
    let result = match query {
        SiteQuery::Values(query) => {
            let site = Site::read_configuration(&files)?;
            let configuration = site.configuration();
            InspectionResult::Values(query.answer(configuration, configuration.nodes().all())?)
        }
        SiteQuery::Files => {
            let site = Site::read_configuration(&files)?;
            InspectionResult::Files(files_of(&site, only_node(site.configuration())?))
        }
        SiteQuery::Unused => {
            let site = Site::read(&files)?;
            let unused = site.unused_files().into_iter().map(|file| UnusedPath {
                path: file.path.to_owned(),
                hidden_by: file.hidden_by.map(str::to_owned),
            });
            InspectionResult::Unused { unused: unused.collect() }
        }
    };
    Ok(Inspection {
        revision: None,
        global_revision: None,
        uncommitted: Vec::new(),
        warnings,
        result,
    })
}

fn only_node(configuration: &Configuration) -> Result<NodeId, InspectionError> {
    let nodes = configuration.nodes();
    if nodes.all().len() == 1
        && let Some(only) = nodes.all().first()
    {
        return Ok(only);
    }
    let example = nodes.all().iter().map(|node| &nodes[node].name).find(|name| !name.is_empty());
    Err(InspectionError::NodeRequired(example.cloned().unwrap_or_default()))
}

/// The effective diff between two sets of files, for one node or else for the same nodes as [`inspect`]. `changed`
/// lists the paths that differ.
///
/// # Errors
/// If the node's name is malformed or unknown, or a file cannot be read.
pub fn inspect_change(
    before: &dyn Files,
    after: &dyn Files,
    changed: &[String],
    known: &[NodeProfile],
    node: Option<&str>,
) -> Result<EffectiveDiff, InspectionError> {
    let mut nodes = known.to_vec();
    let mut warnings = Vec::new();
    // The other nodes stay, so that their files are not reported as unused.
    let selected =
        node.map(|name| profile_of(name, known, &[before, after], &mut warnings)).transpose()?;
    let node = selected.as_ref().map(|profile| profile.name.as_str());
    nodes.extend(selected.clone());
    let read = |files| Site::read_configuration(&ForNodes { files, nodes: &nodes, are_all: false });
    let mut diff = effective_diff(&read(before)?, &read(after)?, changed, node);
    diff.notes.extend(warnings.into_iter().map(|text| DiffNote { code: "node".to_owned(), text }));
    Ok(diff)
}

/// One side of [`inspect_nodes`].
#[derive(Clone, Copy)]
pub struct ComparedNode<'a> {
    /// The node's name and search path.
    pub profile: &'a NodeProfile,
    /// The files to evaluate for it.
    pub files: &'a dyn Files,
}

/// The effective diff between two nodes, each with its own files. `different` lists the paths that differ for them.
pub fn inspect_nodes(
    first: ComparedNode<'_>,
    second: ComparedNode<'_>,
    different: &[String],
) -> io::Result<EffectiveDiff> {
    // The diff pairs nodes by name. What a node reads depends only on the rest of its profile.
    let name = &second.profile.name;
    let renamed = NodeProfile { name: name.clone(), ..first.profile.clone() };
    let read =
        |files, node| Site::read_configuration(&ForNodes { files, nodes: &[node], are_all: true });
    let before = read(first.files, renamed)?;
    let after = read(second.files, second.profile.clone())?;
    Ok(effective_diff(&before, &after, different, Some(name)))
}

/// The nodes that read a changed file.
#[derive(Debug)]
pub struct FileReaders {
    /// The file. It stands for all others that have the same readers.
    pub path: String,
    /// The names of the nodes. There is at least one.
    pub nodes: BTreeSet<String>,
}

/// Which of the `known` nodes read the `changed` paths, before or after the change.
///
/// Only includes and the files of services are known. If no node uses a changed file in these ways, any node may read
/// one, unless it is in another node's directory.
pub fn file_readers(
    before: &dyn Files,
    after: &dyn Files,
    changed: &BTreeSet<String>,
    known: &[NodeProfile],
) -> io::Result<Vec<FileReaders>> {
    let mut found = Vec::new();
    let mut not_included = changed.clone();
    for files in [after, before] {
        let site = Site::read_configuration(&ForNodes { files, nodes: known, are_all: false })?;
        let nodes = site.configuration().nodes();
        let known = nodes.known();
        let mut seen: HashSet<NodeSet> = HashSet::new();
        for path in &not_included {
            let readers = &site.configurations.users(path) & &known;
            if seen.insert(readers.clone()) {
                let nodes = readers.iter().map(|node| nodes[node].name.clone()).collect();
                found.push(FileReaders { path: path.clone(), nodes });
            }
        }
        not_included.retain(|path| !site.configurations.is_used(path));
    }
    found.retain(|file| !file.nodes.is_empty());
    if !found.is_empty() {
        return Ok(found);
    }

    let names = || known.iter().map(|node| node.name.clone());
    let mut directories = HashSet::new();
    for path in not_included {
        let directory = path.split('/').next().unwrap_or_default().to_ascii_lowercase();
        let owners = BTreeSet::from_iter(names().filter(|node| is_same_node(node, &directory)));
        // All directories that belong to no node have the same readers.
        let is_shared = owners.is_empty();
        if !known.is_empty() && directories.insert((!is_shared).then_some(directory)) {
            let nodes = if is_shared { names().collect() } else { owners };
            found.push(FileReaders { path, nodes });
        }
    }
    Ok(found)
}

/// The statements whose revision and author belong in the result. Reading the history is slow, so a list of all
/// options has none.
pub fn origins_to_blame(inspection: &mut Inspection) -> impl Iterator<Item = &mut ValueOrigin> {
    let values = match &mut inspection.result {
        InspectionResult::Values(found) if found.option.is_some() => &mut found.values[..],
        _ => &mut [],
    };
    values.iter_mut().filter_map(|value| value.origin.as_mut()).take(MAX_BLAMED)
}

/// The `known` node with this name, or else the one that a directory in any of the `sites` suggests.
///
/// # Errors
/// If there is no such node, or a file cannot be read.
pub fn profile_of(
    name: &str,
    known: &[NodeProfile],
    sites: &[&dyn Files],
    warnings: &mut Vec<String>,
) -> Result<NodeProfile, InspectionError> {
    let lower = name.to_ascii_lowercase();
    let exact = known.iter().find(|profile| profile.name.eq_ignore_ascii_case(name));
    let similar =
        || known.iter().find(|profile| is_same_node(&profile.name.to_ascii_lowercase(), &lower));
    if let Some(profile) = exact.or_else(similar) {
        return Ok(profile.clone());
    }
    if !is_node_name(name) {
        return Err(InspectionError::InvalidNode(name.to_owned()));
    }
    let mut names: BTreeSet<String> = known.iter().map(|node| node.name.clone()).collect();
    for &files in sites {
        let site = Site::read_configuration(&ForNodes { files, nodes: known, are_all: false })?;
        let nodes = site.configuration().nodes();
        if let Some(node) = nodes.find(name) {
            warnings.push(format!("no report from node {name}; assuming the default search path"));
            return Ok(NodeProfile::new(&nodes[node].name, None, None));
        }
        names.extend(nodes.all().iter().map(|node| nodes[node].name.clone()));
    }
    names.remove("");
    Err(UnknownNode::new(name, &names).into())
}

/// Files with the nodes to evaluate them for.
struct ForNodes<'f> {
    files: &'f dyn Files,
    nodes: &'f [NodeProfile],
    /// Whether to assume no further nodes.
    are_all: bool,
}

impl Files for ForNodes<'_> {
    fn paths(&self) -> Vec<String> {
        self.files.paths()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        self.files.analysis(path, format)
    }

    fn is_searched(&self, _: &str) -> bool {
        !self.are_all
    }

    fn nodes(&self) -> Vec<NodeProfile> {
        self.nodes.to_vec()
    }
}

/// The includes that lead to no file on a node, by the including file and last first.
fn failed_includes(
    configuration: &Configuration,
    node: NodeId,
) -> BTreeMap<Option<&str>, Vec<Gap<'_>>> {
    let is_without_file = |gap: &Gap<'_>| {
        !matches!(gap.cause, GapCause::Secret | GapCause::SyntaxErrors | GapCause::NotAnalyzed)
    };
    let mut failed: BTreeMap<Option<&str>, Vec<Gap<'_>>> = BTreeMap::new();
    for gap in configuration.gaps().filter(|gap| gap.nodes.contains(node)).filter(is_without_file) {
        failed.entry(gap.include.map(|include| include.file)).or_default().push(gap);
    }
    for gaps in failed.values_mut() {
        gaps.sort_by_key(|gap| std::cmp::Reverse((gap.include, gap.path)));
        gaps.dedup_by_key(|gap| (gap.include, gap.path));
    }
    failed
}

/// Lists the files that a node reads, and in between the includes that lead to no file. Those of its services follow.
fn files_of(site: &Site, node: NodeId) -> FileList {
    let configuration = site.configuration();
    let mut files = Vec::new();
    let mut omitted = 0;
    let mut add = |path: &str, depth, include: Option<_>, cause: Option<GapCause>| {
        if files.len() == MAX_LISTED_FILES {
            omitted += 1;
            return;
        }
        let included_at = include.map(|at: Location<'_>| at.to_string());
        let problem = cause.map(|cause| problem(cause).to_owned());
        files.push(ListedFile { path: path.to_owned(), depth, included_at, problem });
    };

    let mut failed = failed_includes(configuration, node);
    // For each depth, the failed includes that have yet to be listed.
    let mut pending = vec![failed.remove(&None).unwrap_or_default()];
    for read in configuration.reads(node) {
        // Before a file come the failed includes of the files that have ended, and the earlier ones of its parent.
        for depth in (read.depth..pending.len()).rev() {
            let limit = if depth == read.depth { read.include } else { None };
            let is_earlier = |gap: &mut Gap<'_>| limit.is_none() || gap.include < limit;
            while let Some(gap) = pending[depth].pop_if(is_earlier) {
                add(gap.path, depth, gap.include, Some(gap.cause));
            }
        }
        add(read.path, read.depth, read.include, read.unreadable);
        pending.resize_with(read.depth + 1, Vec::new);
        pending.push(failed.remove(&Some(read.path)).unwrap_or_default());
    }
    for (depth, gaps) in pending.iter().enumerate().rev() {
        for gap in gaps.iter().rev() {
            add(gap.path, depth, gap.include, Some(gap.cause));
        }
    }
    let installed = site.configurations.installed.iter();
    for (path, _) in installed.filter(|(_, file)| file.users.contains(node)) {
        add(path, 0, None, configuration.is_secret(path).then_some(GapCause::Secret));
    }

    let NodeProfile { name, search_path, .. } = configuration.nodes()[node].clone();
    FileList { node: name, search_path, files, omitted }
}

fn problem(cause: GapCause) -> &'static str {
    match cause {
        GapCause::NoMainFile | GapCause::Missing => "not found",
        GapCause::Outside => "outside the repository",
        GapCause::Secret => "secret",
        GapCause::SyntaxErrors => "syntax errors",
        GapCause::NotAnalyzed => "not readable as configuration",
        GapCause::Cycle => "include cycle",
        GapCause::Limit => "too many includes",
    }
}

/// The effective values that differ between two sites, on all nodes or on one. `changed` lists the paths of all files
/// that differ.
pub fn effective_diff(
    before: &Site,
    after: &Site,
    changed: &[String],
    node: Option<&str>,
) -> EffectiveDiff {
    let mut files = Vec::new();
    for path in changed {
        let kind = match Format::of(path) {
            Some(Format::Configuration) => ChangedFileKind::Configuration,
            Some(Format::Lua) => ChangedFileKind::Script,
            _ => ChangedFileKind::Other,
        };
        files.push(ChangedFile { path, kind });
    }
    ecconfigd_evaluate::effective_diff(&before.configurations, &after.configurations, &files, node)
}

#[cfg(test)]
mod tests {
    use ecconfigd_evaluate::NO_MAIN_FILE;

    use super::*;
    use crate::tests::TestFiles;

    fn listed(inspection: Inspection) -> Vec<String> {
        let InspectionResult::Files(found) = inspection.result else { panic!("not a list") };
        let line = |file: &ListedFile| {
            format!("{} {} {}", file.depth, file.path, file.problem.as_deref().unwrap_or("ok"))
        };
        found.files.iter().map(line).collect()
    }

    #[test]
    fn failed_includes_are_listed_in_reading_order() {
        let main = "include \"/etc/a.conf\"\ninclude \"b.conf\"\ninclude \"c.conf\"\ninclude \"d.conf\"\n\
                    include \"key.conf\"\ninclude \"e.conf\"";
        let files = TestFiles::new(&[
            ("default/ecelerity.conf", main),
            ("default/b.conf", "include \"b.conf\""),
            ("mta1/d.conf", "a {"),
            ("default/key.conf.age", "encrypted"),
        ]);
        let found = inspect(&files, &[], Some("mta1"), &SiteQuery::Files).unwrap();
        assert_eq!(found.warnings.len(), 1);
        let expected = [
            "0 default/ecelerity.conf ok",
            "1 /etc/a.conf outside the repository",
            "1 default/b.conf ok",
            "2 default/b.conf include cycle",
            "1 c.conf not found",
            "1 mta1/d.conf syntax errors",
            "1 default/key.conf secret",
            "1 e.conf not found",
        ];
        assert_eq!(listed(found), expected);
    }

    #[test]
    fn selected_node_has_its_reported_profile() {
        let files = TestFiles::new(&[("peer/edge.conf", "#"), ("mta2/ecelerity.conf", "#")]);
        let known = [NodeProfile::new("mta1", Some("peer"), Some("edge.conf"))];
        let of = |node| inspect(&files, &known, node, &SiteQuery::Files);
        assert_eq!(listed(of(Some("MTA1.example.com")).unwrap()), ["0 peer/edge.conf ok"]);
        assert_eq!(listed(of(Some("MTA2.example.com")).unwrap()), ["0 mta2/ecelerity.conf ok"]);
        for name in ["mta3", "peer", "default"] {
            assert!(matches!(of(Some(name)), Err(InspectionError::UnknownNode(_))), "{name}");
        }
        assert!(matches!(of(Some("../mta2")), Err(InspectionError::InvalidNode(_))));
        assert!(matches!(of(None), Err(InspectionError::NodeRequired(_))));
    }

    #[test]
    fn nodes_use_the_files_that_they_install() {
        let files = TestFiles::new(&[
            ("default/postfix/main.cf", "a"),
            ("default/postfix/key.age", "encrypted"),
            ("default/opendkim.conf", "Syslog yes"),
            ("default/aliases", "a"),
            ("MTA1/postfix/main.cf", "b"),
            ("mta2/postfix/main.cf.append", "c"),
        ]);
        let node = |name, main_file, names: &str| NodeProfile {
            installed_names: names.split(' ').map(str::to_owned).collect(),
            ..NodeProfile::new(name, None, main_file)
        };
        let known = [
            node("mta1", Some(NO_MAIN_FILE), "postfix"),
            node("mta2", Some(NO_MAIN_FILE), "postfix"),
            node("mta3", None, "opendkim.conf"),
        ];

        let momentum = files.clone().with(&[("default/ecelerity.conf", "#")]);
        for (path, expected) in [
            ("default/postfix/main.cf", "mta2"),
            ("default/postfix/key.age", "mta1 mta2"),
            ("MTA1/postfix/main.cf", "mta1"),
            ("default/opendkim.conf", "mta3"),
            ("default/ecelerity.conf", "mta3"),
        ] {
            let found = file_readers(&momentum, &momentum, &[path.into()].into(), &known).unwrap();
            let nodes = found.into_iter().flat_map(|file| file.nodes);
            assert_eq!(Vec::from_iter(nodes).join(" "), expected, "{path}");
        }

        let of = |node| listed(inspect(&files, &known, Some(node), &SiteQuery::Files).unwrap());
        let key = "0 default/postfix/key secret";
        assert_eq!(of("mta1"), ["0 MTA1/postfix/main.cf ok", key]);
        let appended = [key, "0 default/postfix/main.cf ok", "0 mta2/postfix/main.cf.append ok"];
        assert_eq!(of("mta2"), appended);
        assert_eq!(of("mta3"), ["0 ecelerity.conf not found", "0 default/opendkim.conf ok"]);

        let without_mta2 = [known[0].clone(), known[2].clone()];
        let found = inspect(&files, &without_mta2, None, &SiteQuery::Unused).unwrap();
        let InspectionResult::Unused { unused } = found.result else { panic!("not unused files") };
        let unused = unused.iter().map(|file| (file.path.as_str(), file.hidden_by.as_deref()));
        let expected = [
            ("default/aliases", None),
            ("default/postfix/main.cf", Some("MTA1/postfix/main.cf")),
            ("mta2/postfix/main.cf.append", None),
        ];
        assert_eq!(Vec::from_iter(unused), expected);

        let changed = ["default/opendkim.conf".to_owned()];
        let diff = inspect_change(&momentum, &momentum, &changed, &known, None).unwrap();
        let notes = Vec::from_iter(diff.notes.into_iter().map(|note| note.text));
        assert_eq!(
            notes,
            ["changed files of services, which were not compared: default/opendkim.conf"]
        );
    }

    #[test]
    fn known_readers_take_precedence_over_possible_ones() {
        let shared = [("default/ecelerity.conf", "#"), ("mta1/ecelerity.conf", "#")];
        let before = TestFiles::new(&[shared[0], shared[1], ("mta3/ecelerity.conf", "#")]);
        let after = TestFiles::new(&shared);
        let known = ["mta1", "mta2", "mta3"].map(|name| NodeProfile::new(name, None, None));
        for (paths, expected) in [
            ("default/ecelerity.conf", "mta2 mta3"),
            ("mta3/ecelerity.conf", "mta3"),
            ("mta2/main.cf", "mta2"),
            ("mta2/main.cf mta1/ecelerity.conf", "mta1"),
            ("default/policy.lua mta2/notes.txt", "mta1 mta2 mta3, mta2"),
            ("mta1/ecelerity.conf default/ecelerity.conf", "mta2 mta3, mta1"),
            ("README.md default/ecelerity.conf", "mta2 mta3"),
        ] {
            let changed = paths.split(' ').map(str::to_owned).collect();
            let files = file_readers(&before, &after, &changed, &known).unwrap();
            let readers = files.into_iter().map(|file| Vec::from_iter(file.nodes).join(" "));
            assert_eq!(Vec::from_iter(readers).join(", "), expected, "{paths}");
        }
    }
}
