//! Collects the files and names that a configuration and its scripts refer to.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ecconfigd_base::glob::matches_stars;
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{
    Configuration, FileLookup, MAIN_FILE, MANAGER_MAIN_FILE, MergedOption, NodeId, NodeSet, Setting,
};
use ecconfigd_momentum::include_path::WORKING_COPY;

use super::names::{NameKind, NameUse};
use super::{Origin, file_name, is_node_specific, keys, split_top};
use crate::Site;
use crate::foreign::Mentioned;

/// The budget for finding files, in lookups along one search path. Further references are not checked.
const MAX_WORK: usize = 300_000;
/// The number of paths that can be compared for the cost of one lookup.
const PATHS_PER_LOOKUP: usize = 32;
/// Maximum length of a path or name that is checked, in bytes.
const MAX_LENGTH: usize = 1024;
/// Maximum number of directories, and of a node's files, that are compared to tell nodes from groups of nodes.
const MAX_HOLDERS: usize = 3;
const MAX_COMPARED: usize = 12;
/// Maximum number of files of the same name among which those directories are sought.
const MAX_NAMESAKES: usize = 500;

/// The start of `:datasource:NAME:QUERY`, which can replace the path of a file.
const QUERY: &str = ":datasource:";

/// The options whose file the mail server reads.
const FILE_OPTIONS: [(&str, &str); 13] = [
    ("bmiconfig_path", "file"),
    ("resolv_conf", "file"),
    ("schedule_file", "file"),
    ("seedlist_file", "file"),
    ("system_mdn_classification_override", "file"),
    ("system_smtp_classification_override", "file"),
    ("tls_ca", "CA file"),
    ("tls_certificate", "certificate"),
    ("tls_client_ca", "CA file"),
    ("tls_dhparams_file", "file"),
    ("tls_key", "key"),
    ("user_mdn_classification_override", "file"),
    ("user_smtp_classification_override", "file"),
];

/// The first part of the names of Lua's own modules, the product's, and widely installed libraries.
const INSTALLED_MODULES: &str = "_G alien base64 bit bit32 cjson coroutine crypto curl dbi debug ffi iconv inspect io \
    jit json lfs lpeg ltn12 lua_ldap lualdap luarocks luasql lxp math md5 mime msys openarc opendkim openssl os \
    package pcre pl posix re redis rex_pcre rex_posix snmp socket ssl strict string struct table thread utf8 uuid xml \
    yaml zlib";

/// The site's scripts that the product's default policy loads.
const POLICY_MODULES: [&str; 2] = ["dp_config", "custom_policy"];

/// One program's configuration, with what it refers to.
pub(super) struct Survey<'s> {
    pub site: &'s Site,
    pub configuration: &'s Configuration,
    pub is_manager: bool,
    /// The nodes that may run the program.
    pub nodes: NodeSet,
    /// All files, in alphabetical order.
    pub paths: Vec<&'s str>,
    /// The files that an option or a script refers to, with the nodes on which it does.
    pub used: BTreeMap<&'s str, NodeSet>,
    /// The files in a directory or pattern that something refers to. Scripts among them are not followed.
    pub covered: HashSet<&'s str>,
    /// The subjects of the references that some node resolves.
    pub resolved: HashSet<String>,
    pub missing: Vec<FileUse<'s>>,
    pub names: Vec<NameUse<'s>>,
    pub key_templates: Vec<keys::KeyTemplate<'s>>,
    pub signing_keys: Vec<keys::SigningKey<'s>>,
    /// The scripts that have yet to be followed for these nodes.
    pending: BTreeMap<&'s str, NodeSet>,
    by_name: OnceCell<HashMap<&'s str, Vec<&'s str>>>,
    /// The nodes that search each directory of the working copy.
    searchers: OnceCell<HashMap<&'s str, NodeSet>>,
    changes_module_path: bool,
    work: usize,
}

/// A reference to a file.
#[derive(Clone)]
pub(super) struct FileUse<'s> {
    pub origin: Origin<'s>,
    /// What the file is, such as `certificate`.
    pub role: &'static str,
    /// The path or the module's name, which identifies the reference in any revision.
    pub written: String,
    /// The path that is looked up.
    pub path: String,
    /// If false, the file may be optional, generated or elsewhere, so only its removal is a problem.
    pub is_required: bool,
    pub nodes: NodeSet,
}

impl<'s> FileUse<'s> {
    pub(super) fn new(origin: Origin<'s>, role: &'static str, path: &str, nodes: &NodeSet) -> Self {
        // The manuals do not say what a relative path is relative to.
        let is_required = path.starts_with('/');
        let written = path.to_owned();
        let path = path.to_owned();
        Self { origin, role, written, path, is_required, nodes: nodes.clone() }
    }

    pub(super) fn optional(self) -> Self {
        Self { is_required: false, ..self }
    }
}

impl<'s> Survey<'s> {
    pub(super) fn new(site: &'s Site, is_manager: bool) -> Self {
        let mut survey = Self::empty(site, is_manager);
        let configuration = survey.configuration;
        configuration.options().for_each(|option| survey.option(option));
        configuration.root().children().for_each(|module| keys::survey(&mut survey, module));
        while let Some((script, nodes)) = survey.pending.pop_first() {
            survey.script(script, &nodes);
        }
        survey
    }

    /// A survey that has not followed any reference yet.
    pub(super) fn empty(site: &'s Site, is_manager: bool) -> Self {
        let configuration =
            if is_manager { site.manager_configuration() } else { site.configuration() };
        let mut survey = Self {
            site,
            configuration,
            is_manager,
            nodes: NodeSet::default(),
            paths: configuration.files().map(|(path, _)| path).collect(),
            used: BTreeMap::new(),
            covered: HashSet::new(),
            resolved: HashSet::new(),
            missing: Vec::new(),
            names: Vec::new(),
            key_templates: Vec::new(),
            signing_keys: Vec::new(),
            pending: BTreeMap::new(),
            by_name: OnceCell::new(),
            searchers: OnceCell::new(),
            changes_module_path: site.files.values().any(|it| it.script.changes_module_path),
            work: 0,
        };
        let may_run = |&node: &NodeId| {
            let has = |name| survey.has(&format!("{}/{name}", configuration.nodes()[node].name));
            is_manager || !has(MANAGER_MAIN_FILE) || has(MAIN_FILE)
        };
        survey.nodes = configuration.nodes().all().iter().filter(may_run).collect();
        survey
    }

    /// Whether every reference was followed.
    pub(super) fn is_complete(&self) -> bool {
        self.work <= MAX_WORK
    }

    /// Takes work from the budget, and returns whether it was available.
    pub(super) fn spend(&mut self, work: usize) -> bool {
        self.work += work;
        self.is_complete()
    }

    pub(super) fn has(&self, path: &str) -> bool {
        self.paths.binary_search(&path).is_ok()
    }

    /// The files whose path starts with this text.
    pub(super) fn below(&self, prefix: &str) -> &[&'s str] {
        let rest = &self.paths[self.paths.partition_point(|path| *path < prefix)..];
        &rest[..rest.partition_point(|path| path.starts_with(prefix))]
    }

    /// The files with this name, in any directory.
    pub(super) fn named(&self, name: &str) -> &[&'s str] {
        let by_name = self.by_name.get_or_init(|| {
            let mut by_name = HashMap::<_, Vec<_>>::new();
            self.paths.iter().for_each(|&it| by_name.entry(file_name(it)).or_default().push(it));
            by_name
        });
        by_name.get(name).map_or(&[], Vec::as_slice)
    }

    /// Of the nodes that do not find a relative path, those that certainly lack it. An assumed node may really search
    /// the directory that has the file, as with a directory for a group of nodes. That is ruled out if both
    /// directories have a file of the same name, because one would hide the other.
    pub(super) fn lacking(&self, nodes: &NodeSet, path: &str) -> NodeSet {
        let holders = self
            .named(file_name(path))
            .iter()
            .take(MAX_NAMESAKES)
            .filter(|it| is_node_specific(it));
        let holders = holders.map(|it| split_top(it)).filter(|(_, rest)| *rest == path);
        let holders: Vec<_> = holders.map(|(top, _)| top).take(MAX_HOLDERS).collect();
        let lacks = |&node: &NodeId| {
            let node = &self.configuration.nodes()[node];
            let is_shared = |own: &&str| {
                holders.iter().any(|top| self.has(&format!("{top}/{}", split_top(own).1)))
            };
            !node.is_assumed
                || holders.is_empty()
                || self.below(&format!("{}/", node.name)).iter().take(MAX_COMPARED).any(is_shared)
        };
        (nodes & &self.nodes).iter().filter(lacks).collect()
    }

    fn option(&mut self, option: MergedOption<'s>) {
        let name = option.name();
        let scope = option.stanza().scope();
        let is = |other: &str| name.eq_ignore_ascii_case(other);
        let role = FILE_OPTIONS.iter().find(|(other, _)| is(other)).map(|&(_, role)| role);
        let is_script = matches!(scope, Some(OptionScope::Script | OptionScope::Hook))
            || option.stanza().parent().is_some_and(|it| it.is("sieve") || it.is("scriptlet"));
        let is_script = is_script && (is("source") || is("script"));
        let kind = NameKind::of_option(name, scope);
        let may_refer = |setting: Setting<'_>| {
            setting
                .value()
                .text()
                .is_none_or(|it| it.contains(WORKING_COPY) || it.starts_with(QUERY))
        };
        let is_known = role.is_some() || is_script || kind.is_some();
        if !is_known && !option.settings().any(may_refer) || is("local_changes_file") {
            return;
        }
        let is_lua = option.stanza().ancestors().any(|it| it.is("scriptlet"));
        let is_auth = name.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("auth"));
        for (setting, nodes) in option.winners() {
            let entries = setting.value().entries().map(|(key, value)| (Some(key), value));
            for (key, value) in setting.value().items().map(|it| (None, it)).chain(entries) {
                let Some(text) = value.text().filter(|it| !it.is_empty()) else { continue };
                let origin = value.location().into();
                let is_uri = is_auth && key.is_some_and(|key| key.eq_ignore_ascii_case("uri"));
                if self.query(text, origin, &nodes) {
                    continue;
                }
                match (kind, role, text.split_once("://").filter(|_| is_uri)) {
                    (Some((kind, is_required)), ..) => {
                        self.name(kind, text, origin, &nodes, is_required);
                    }
                    (_, Some(role), _) => self.file(FileUse::new(origin, role, text, &nodes)),
                    (.., Some((scheme, ""))) => {
                        self.name(NameKind::AuthScheme, scheme, origin, &nodes, true);
                    }
                    (.., Some(("file" | "digest" | "groups", path))) => {
                        self.file(FileUse::new(origin, "file", path, &nodes));
                    }
                    _ if is_script && is_lua && !text.starts_with('/') => {
                        self.module(FileUse::new(origin, "script", text, &nodes), true);
                    }
                    _ if is_script => self.file(FileUse::new(origin, "script", text, &nodes)),
                    _ => self.path_in(text, origin, &nodes),
                }
            }
        }
    }

    fn script(&mut self, file: &'s str, nodes: &NodeSet) {
        let Some(analysis) = self.site.files.get(file) else { return };
        for mention in &analysis.script.mentions {
            let origin = Origin { file, span: mention.span };
            let name = &*mention.name;
            let file_use = |role| FileUse::new(origin, role, name, nodes);
            match mention.kind {
                Mentioned::Binding => self.name(NameKind::Binding, name, origin, nodes, true),
                Mentioned::BindingGroup => self.name(NameKind::Group, name, origin, nodes, true),
                Mentioned::Datasource => self.name(NameKind::Datasource, name, origin, nodes, true),
                Mentioned::Pool => self.name(NameKind::Pool, name, origin, nodes, true),
                Mentioned::Module => self.module(file_use("Lua module"), true),
                Mentioned::OptionalModule => self.module(file_use("Lua module"), false),
                Mentioned::Script if self.query(name, origin, nodes) => {}
                Mentioned::Script => self.file(file_use("script")),
                Mentioned::Path => self.path_in(name, origin, nodes),
            }
            if !self.is_complete() {
                return;
            }
        }
    }

    fn name(
        &mut self,
        kind: NameKind,
        name: &'s str,
        origin: Origin<'s>,
        nodes: &NodeSet,
        is_required: bool,
    ) {
        if name.len() <= MAX_LENGTH && !name.contains(['%', '$']) && self.spend(1) {
            self.names.push(NameUse {
                kind,
                name,
                origin,
                nodes: nodes & &self.nodes,
                is_required,
            });
        }
    }

    /// Records the data source of a query that stands in for a file, and returns whether the text is one.
    fn query(&mut self, text: &'s str, origin: Origin<'s>, nodes: &NodeSet) -> bool {
        let Some((name, _)) = text.strip_prefix(QUERY).and_then(|it| it.split_once(':')) else {
            return false;
        };
        self.name(NameKind::Datasource, name, origin, nodes, true);
        true
    }

    /// Records a text that may contain a path in the working copy, as in `sqlite:PATH` or `PATH;OPTIONS`.
    fn path_in(&mut self, text: &str, origin: Origin<'s>, nodes: &NodeSet) {
        let Some(start) = text.find(WORKING_COPY) else { return };
        let path = text[start..].split([';', '?', ' ', '%']).next().unwrap_or_default();
        if !text[start + path.len()..].starts_with(['?', '%']) {
            self.file(FileUse::new(origin, "file", path, nodes).optional());
        }
    }

    /// Resolves the name of a Lua module. If it is not `needed`, its absence is never a problem.
    fn module(&mut self, module: FileUse<'s>, needed: bool) {
        let first = module.written.split(['.', '/']).next().unwrap_or_default();
        let is_installed = INSTALLED_MODULES.split(' ').any(|it| it == first);
        if first == "msys" {
            if module.written.ends_with("default_policy") {
                for name in POLICY_MODULES {
                    self.module(FileUse { written: name.to_owned(), ..module.clone() }, false);
                }
            }
            return;
        }
        let stem = module.written.replace('.', "/");
        let path = format!("{stem}.lua");
        let mut nodes = self.find(&path, &module.nodes);
        // The manuals do not list the places that Lua tries, so accept all that are plausible.
        for other in [format!("{stem}/init.lua"), format!("{WORKING_COPY}/{path}")] {
            nodes = self.find(&other, &nodes);
        }
        if self.changes_module_path && !nodes.is_empty() {
            let files = self.named(file_name(&path)).to_vec();
            let suffix = format!("/{path}");
            self.spend(files.len());
            let matching: Vec<_> = files.into_iter().filter(|it| it.ends_with(&suffix)).collect();
            matching.iter().for_each(|file| self.mark(file, &nodes));
            if !matching.is_empty() {
                nodes = NodeSet::default();
            }
        }
        let is_required = !is_installed && !self.changes_module_path;
        if needed {
            self.conclude(FileUse { path, is_required, ..module }, nodes);
        }
    }

    pub(super) fn file(&mut self, file: FileUse<'s>) {
        let mut nodes = self.find(&file.path, &file.nodes);
        if file.role == "script" {
            nodes = self.find(&format!("{}.lua", file.path), &nodes);
        }
        self.conclude(file, nodes);
    }

    /// Records the outcome of a reference that `lacking` do not resolve.
    pub(super) fn conclude(&mut self, file: FileUse<'s>, lacking: NodeSet) {
        if !self.spend(1) {
            return;
        }
        if lacking != file.nodes {
            self.resolved.insert(file.written.clone());
        }
        if !lacking.is_empty() && self.spend(lacking.len()) {
            self.missing.push(FileUse { nodes: self.lacking(&lacking, &file.path), ..file });
        }
    }

    /// Marks the files that these nodes find at a path, and returns the nodes that certainly find none.
    pub(super) fn find(&mut self, path: &str, nodes: &NodeSet) -> NodeSet {
        let mut lacking = NodeSet::default();
        for (found, nodes) in self.lookup(path, nodes) {
            match found {
                FileLookup::File(file) | FileLookup::Possible(file) => self.mark(file, &nodes),
                FileLookup::Directory(directory) if !directory.is_empty() => {
                    self.find_all(&format!("{directory}/*"));
                }
                FileLookup::Missing => lacking = nodes,
                FileLookup::Directory(_) | FileLookup::Unknown => {}
            }
        }
        lacking
    }

    /// The files that these nodes certainly find at a path, each with its nodes.
    pub(super) fn locate(&mut self, path: &str, nodes: &NodeSet) -> Vec<(&'s str, NodeSet)> {
        let as_file = |(found, nodes)| match found {
            FileLookup::File(file) => Some((file, nodes)),
            _ => None,
        };
        self.lookup(path, nodes).into_iter().filter_map(as_file).collect()
    }

    /// Partitions the nodes by what they find at a path. Beyond the budget, the result is empty.
    fn lookup(&mut self, path: &str, nodes: &NodeSet) -> Vec<(FileLookup<'s>, NodeSet)> {
        if nodes.is_empty() || path.len() > MAX_LENGTH || !self.spend(1) {
            return Vec::new();
        }
        if let Some(file) = self.sole_match(path, nodes) {
            return vec![(FileLookup::File(file), nodes.clone())];
        }
        let configuration = self.configuration;
        if !path.starts_with('/') && !self.spend(configuration.groups().len()) {
            return Vec::new();
        }
        configuration.lookup_all(nodes, path)
    }

    /// Marks the files that match a pattern for paths in the working copy.
    pub(super) fn find_all(&mut self, pattern: &str) {
        let mut files = self.below(pattern.split('*').next().unwrap_or_default()).to_vec();
        if !self.spend(1 + files.len() * pattern.len().div_ceil(64) / PATHS_PER_LOOKUP) {
            return;
        }
        files.retain(|file| matches_stars(pattern, file));
        self.covered.extend(&files);
        self.spend(files.len() / 4);
    }

    /// The file that all these nodes find at a relative path, if no other has its name. This is the usual case, and
    /// needs no search for each node.
    fn sole_match(&self, path: &str, nodes: &NodeSet) -> Option<&'s str> {
        let &[file] = self.named(file_name(path)) else { return None };
        let directory = file.strip_suffix(path)?.strip_suffix('/')?;
        let searchers = self.searchers.get_or_init(|| {
            let nodes = self.configuration.nodes();
            let mut searchers = HashMap::<_, NodeSet>::new();
            for node in nodes.all().iter() {
                let inside = nodes[node].search_path.iter();
                let inside =
                    inside.filter_map(|it| it.strip_prefix(WORKING_COPY)?.strip_prefix('/'));
                inside.for_each(|directory| searchers.entry(directory).or_default().insert(node));
            }
            searchers
        });
        nodes.is_subset(searchers.get(directory)?).then_some(file)
    }

    fn mark(&mut self, file: &'s str, nodes: &NodeSet) {
        let users = self.used.entry(file).or_default();
        let further = nodes - users;
        if !further.is_empty() {
            *users |= &further;
            *self.pending.entry(file).or_default() |= &further;
        }
    }

    /// The distinct names of all files.
    pub(super) fn file_names(&self) -> BTreeSet<&'s str> {
        self.paths.iter().map(|path| file_name(path)).collect()
    }
}
