//! Compares a mail server's running configuration with its committed files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};

use ecconfigd_evaluate::options::specs;
use ecconfigd_evaluate::{
    Configuration, Configurations, MAIN_FILE, MergedOption, MergedStanza, NodeProfile,
    NodeWithoutDirectory, Setting, Source, normalize,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::assumptions::IMPLICIT_SETTINGS;
use ecconfigd_momentum::config::{Code, Severity, decode, parse};
use ecconfigd_momentum::include_path::IncludeTarget;
use ecconfigd_momentum::masking::{MASK, mask};

use super::{FileAnalysis, Files, Format, Site, analyze};

/// Maximum number of files and directories that are listed.
const MAX_PATHS: usize = 50_000;
/// Maximum length of the stanzas in an option's name, in bytes. Each drifted option stores a copy of them.
const MAX_STANZA_PATH: usize = 400;

/// The saved running configuration, in the node's directory on the `running` branch.
pub const RUNNING_FILE: &str = "running.conf";
/// A patch of the node's latest uncommitted changes, in the same directory.
pub const EDITS_FILE: &str = "edits.diff";

/// An option whose running value differs from the committed one. `Display` formats it as masked patch lines.
#[derive(Debug)]
pub struct DriftedOption {
    /// The option's name, prefixed with its enclosing stanzas.
    pub name: String,
    committed: Option<String>,
    running: Vec<String>,
}

/// The running configuration is one text for the whole site, and exceeds the limits of the parser or the evaluator.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the running configuration is too large to compare with the committed files")]
pub struct RunningTooLarge;

/// Compares a running configuration with the files that a node reads. Returns an empty list if either side cannot be
/// parsed, or if the node may read other files.
///
/// `find` looks up a path in the working copy. The path of a directory is empty or ends with a slash.
///
/// # Errors
/// As for [`running_configuration`].
pub fn drifted_options(
    running: &[u8],
    node: &NodeProfile,
    find: &mut dyn FnMut(&str) -> Option<IncludeTarget>,
) -> Result<Vec<DriftedOption>, RunningTooLarge> {
    let Some(running) = running_configuration(running)? else { return Ok(Vec::new()) };
    if node.searches_outside() {
        return Ok(Vec::new());
    }
    let Some(paths) = list(find) else { return Ok(Vec::new()) };
    let files = NodeFiles { node, paths, find: RefCell::new(find) };
    let Ok(site) = Site::read_configuration(&files) else { return Ok(Vec::new()) };
    Ok(running_differences(&running, site.configuration()))
}

/// Compares a [`running_configuration`] with that of the first node of `committed`.
pub fn running_differences(
    running: &Configuration,
    committed: &Configuration,
) -> Vec<DriftedOption> {
    let only_running = running
        .options()
        .filter(|option| committed.option(option.key()).is_none() && !is_implicit(*option));
    let mut drifted = BTreeMap::new();
    for option in committed.options().chain(only_running) {
        let Some(stanzas) = stanza_path(option.stanza()) else { continue };
        let set = committed.option(option.key());
        let winner = set.and_then(|set| set.winner(committed.nodes().all().first()?));
        let saved = running.option(option.key());
        let saved: Vec<_> = saved.into_iter().flat_map(MergedOption::settings).collect();
        let is_same = match winner {
            None => may_be_in_unreadable_file(option, committed) || saved.iter().all(is_default),
            Some(winner) if saved.is_empty() => is_default(&winner),
            Some(winner) => matches_committed(&saved, winner),
        };
        if !is_same {
            let name = option.name().to_ascii_lowercase();
            let text = |setting: Setting<'_>| setting.value().to_string();
            let running = saved.into_iter().map(text).collect();
            let option = DriftedOption {
                name: format!("{stanzas}{name}"),
                committed: winner.map(text),
                running,
            };
            drifted.insert((stanzas, name), option);
        }
    }
    drifted.into_values().collect()
}

fn is_default(setting: &Setting<'_>) -> bool {
    let name = setting.name();
    let value = setting.normalized();
    specs(name).iter().any(|spec| may_equal(&value, &normalize(name, spec.default)))
}

fn may_be_in_unreadable_file(option: MergedOption<'_>, committed: &Configuration) -> bool {
    let nearest = option.stanza().ancestors().find_map(|stanza| committed.stanza(stanza.key()));
    nearest.is_some_and(|stanza| !stanza.incomplete().is_empty())
}

/// If the mail server lists several values, their order is unknown. So one must be the winner, and all be committed.
fn matches_committed(running: &[Setting<'_>], winner: Setting<'_>) -> bool {
    let equals = |saved: &Setting<'_>, committed: Setting<'_>| {
        may_equal(&saved.normalized(), &committed.normalized())
    };
    let is_committed = |saved: &Setting<'_>| {
        equals(saved, winner) || winner.option().settings().any(|other| equals(saved, other))
    };
    running.iter().any(|saved| equals(saved, winner)) && running.iter().all(is_committed)
}

/// Whether the mail server sets this option by itself if no file does.
fn is_implicit(option: MergedOption<'_>) -> bool {
    let outermost = option.stanza().ancestors().filter(|stanza| stanza.parent().is_some()).last();
    let name = outermost.map_or(option.name(), MergedStanza::name);
    IMPLICIT_SETTINGS.iter().any(|implicit| implicit.eq_ignore_ascii_case(name))
}

/// Parses the output of `config showrecurse`, which may be larger than a file that is checked. `None` if it
/// has a syntax error.
///
/// # Errors
/// If it has too many tokens or statements.
pub fn running_configuration(content: &[u8]) -> Result<Option<Configuration>, RunningTooLarge> {
    let (text, _) = decode(content);
    let syntax = parse(&text);
    if syntax.diagnostics.iter().any(|found| found.code == Code::TooLarge) {
        return Err(RunningTooLarge);
    }
    if syntax.diagnostics.iter().any(|found| found.severity == Severity::Error) {
        return Ok(None);
    }
    let source = Arc::new(Source::new(&text, &syntax.scope));
    let paths = vec![format!("{GLOBAL}/{MAIN_FILE}")];
    let load = &mut |_: &str| Some(Arc::clone(&source));
    let running = Configurations::read(paths, &[], NodeWithoutDirectory::Assume, &|_| false, load)
        .mail_server;
    // A gap without an include means that the text itself was not read.
    let is_read = running.gaps().all(|gap| gap.include.is_some());
    if is_read { Ok(Some(running)) } else { Err(RunningTooLarge) }
}

/// The stanzas that lead to an option, such as `domain "example.com" > `, unless they are too long.
fn stanza_path(stanza: MergedStanza<'_>) -> Option<String> {
    let Some(parent) = stanza.parent() else { return Some(String::new()) };
    let outer = stanza_path(parent)?;
    let length = outer.len() + stanza.name().len() + stanza.argument().map_or(0, str::len);
    (length <= MAX_STANZA_PATH).then(|| {
        let argument = stanza.normalized_argument().map(|argument| format!(" \"{argument}\""));
        format!("{outer}{}{} > ", stanza.name().to_ascii_lowercase(), argument.unwrap_or_default())
    })
}

/// The paths of all files, unless there are too many.
fn list(find: &mut dyn FnMut(&str) -> Option<IncludeTarget>) -> Option<Vec<String>> {
    let global = format!("{GLOBAL}/");
    let mut files = Vec::new();
    let mut rest = vec![String::new(), global.clone()];
    let mut count = 0;
    while let Some(directory) = rest.pop() {
        let Some(IncludeTarget::Directory(names)) = find(&directory) else { continue };
        count += names.len();
        if count > MAX_PATHS {
            return None;
        }
        for path in
            names.iter().map(|name| format!("{directory}{name}")).filter(|path| *path != global)
        {
            if path.ends_with('/') { rest.push(path) } else { files.push(path) }
        }
    }
    Some(files)
}

type Find<'f> = &'f mut dyn FnMut(&str) -> Option<IncludeTarget>;

/// The committed files of one node.
struct NodeFiles<'n, 'f> {
    node: &'n NodeProfile,
    paths: Vec<String>,
    find: RefCell<Find<'f>>,
}

impl Files for NodeFiles<'_, '_> {
    fn paths(&self) -> Vec<String> {
        self.paths.clone()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        Ok(Arc::new(match self.find.borrow_mut()(path) {
            Some(IncludeTarget::File(content)) => analyze(format, &content),
            _ => FileAnalysis::default(),
        }))
    }

    fn is_searched(&self, _: &str) -> bool {
        false
    }

    fn nodes(&self) -> Vec<NodeProfile> {
        vec![self.node.clone()]
    }
}

/// Whether two values are equal, where each mask in `saved` stands for any text that is not empty.
fn may_equal(saved: &str, other: &str) -> bool {
    let Some((first, masked)) = saved.trim_matches('"').split_once(MASK) else {
        return saved == other;
    };
    let (middle, last) = masked.rsplit_once(MASK).unwrap_or(("", masked));
    // A masked number is a word, and therefore quoted.
    let first = first.trim_end_matches('"');
    let last = last.trim_start_matches('"');
    let Some(rest) = other.trim_matches('"').strip_prefix(first) else { return false };
    let Some(mut rest) = rest.strip_suffix(last) else { return false };
    if rest.is_empty() {
        return false;
    }
    for part in middle.split(MASK) {
        let Some((_, after)) = rest.split_once(part.trim_matches('"')) else { return false };
        rest = after;
    }
    true
}

impl fmt::Display for DriftedOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |value| mask(&format!("{} = {value}", self.name)).into_owned();
        if let Some(value) = &self.committed {
            writeln!(f, "-{}", line(value))?;
        }
        for value in &self.running {
            writeln!(f, "+{}", line(value))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drift_of(running: &str, node: &NodeProfile, files: &[(&str, &str)]) -> String {
        let find = &mut |path: &str| {
            if let Some((_, text)) = files.iter().find(|(other, _)| *other == path) {
                return Some(IncludeTarget::File(text.as_bytes().into()));
            }
            let below = files
                .iter()
                .filter_map(|(file, _)| file.strip_prefix(path)?.split_inclusive('/').next());
            Some(IncludeTarget::Directory(below.map(str::to_owned).collect()))
        };
        drifted_options(running.as_bytes(), node, find)
            .unwrap()
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    fn drift(running: &str, main: &str) -> String {
        drift_of(running, &NodeProfile::new("mta1", None, None), &[("mta1/ecelerity.conf", main)])
    }

    #[test]
    fn huge_running_configuration_is_not_taken_for_one_without_drift() {
        assert!(running_configuration("a = 1\n".repeat(140_000).as_bytes()).is_err());
    }

    #[test]
    fn only_the_value_that_takes_effect_counts() {
        assert_eq!(drift("a = 1", "a = 1\na = 2"), "-a = 2\n+a = 1\n");
        let files = "Binding B { a = 1 } Binding b { a = 2 }";
        assert_eq!(
            drift("Binding B { a = 2 } Binding b { a = 2 }", files),
            "-binding \"B\" > a = 1\n+binding \"B\" > a = 2\n"
        );
    }

    #[test]
    fn additional_running_value_is_drift_unless_it_is_committed() {
        assert_eq!(drift("a = 1\na = 2", "a = 1"), "-a = 1\n+a = 1\n+a = 2\n");
        assert_eq!(drift("a = 2\na = 1", "a = 1\na = 2"), "");
    }

    #[test]
    fn implicit_settings_are_drift_only_if_a_file_sets_them() {
        let running = "ThreadPool \"IO\" { Concurrency = 9 }\nTimestampFormat = \"%s\"";
        assert_eq!(drift(running, "# empty"), "");
        assert_ne!(drift(running, "ThreadPool \"IO\" { Concurrency = 2 }"), "");
    }

    #[test]
    fn unknown_files_are_not_drift() {
        assert_eq!(drift("a = 1", "a = 2\nb {"), "");
        assert_eq!(drift("a = 1", "include \"local.conf\""), "");
        assert_eq!(drift_of("a = 1", &NodeProfile::new("mta1", None, None), &[]), "");
    }

    #[test]
    fn files_are_found_along_the_search_path_of_the_node() {
        let files = [
            ("default/ecelerity.conf", "a = 1"),
            ("east/main", "include \"../x/b\""),
            ("x/b", "a = 2"),
        ];
        let drift =
            |path| drift_of("a = 1", &NodeProfile::new("mta1", Some(path), Some("main")), &files);
        assert_eq!(drift("east:default"), "-a = 2\n+a = 1\n");
        assert_eq!(drift("/etc/mail:east"), "");
    }

    #[test]
    fn layout_differences_are_not_drift() {
        let files =
            "# Text\nA = yes\nS \"X\" { b = [ k = 1 l = 2 ] }\nS \"x\" { c = word }\nd = 1\nd = 2";
        assert_eq!(
            drift("d = 2\ns \"x\" {\nc = \"word\"\nB = [ l = 2 k = 1 ] }\na = true", files),
            ""
        );
    }

    #[test]
    fn option_may_come_from_a_node_local_include() {
        let files = "s { include \"/etc/local.conf\" }\nc = 1";
        assert_eq!(drift("s { a = 1 }\nb = 2", files), "+b = 2\n-c = 1\n");
    }

    #[test]
    fn masked_values_are_not_drift_and_drifted_passwords_are_masked() {
        let files = "secret = 12\nd = [ a = b pwd = 34 ]\nuri = ( \"db:pwd=word;host=a\" )";
        assert_eq!(drift(&mask(files), files), "");
        let moved = drift(&mask(files).replace("host=a", "host=b"), files);
        assert!(moved.contains("host=b") && !moved.contains("word"), "{moved}");
        assert_eq!(drift("pwd = a", "pwd = b"), "-pwd = \"********\"\n+pwd = \"********\"\n");
    }

    #[test]
    fn option_may_come_from_a_secret_that_shadows_another_file() {
        let files = [
            ("mta1/db.conf.age", "a = 2"),
            ("global/ecelerity.conf", "include \"db.conf\""),
            ("default/db.conf", "a = 3"),
        ];
        assert_eq!(drift_of("a = 1", &NodeProfile::new("mta1", None, None), &files), "");
    }

    #[test]
    fn include_cycle_terminates() {
        let files = "a = 1\ninclude \"ecelerity.conf\"\ninclude \"ecelerity.conf\"";
        assert_eq!(drift("a = 2", files), "-a = 1\n+a = 2\n");
    }
}
