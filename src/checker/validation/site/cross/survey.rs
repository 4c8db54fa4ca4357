//! Collects the files and names that a configuration and its scripts refer to.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ecconfigd_base::glob::matches_stars;
use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{
    Configuration, FileLookup, MAIN_FILE, MANAGER_MAIN_FILE, MergedOption, NodeId, NodeSet, Setting,
};
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::include_path::WORKING_COPY;

use self::Presence::{Optional, Required};
use super::names::{NameKind, NameUse};
use super::{Origin, below_top, file_name, in_working_copy, is_node_specific, keys, top_directory};
use crate::Site;
use crate::foreign::Mentioned;

/// The budget for finding files, in lookups along one search path. Further references are not checked.
const MAX_WORK: usize = 300_000;
/// The number of paths that can be compared for the cost of one lookup.
const PATHS_PER_LOOKUP: usize = 32;
/// A longer pattern counts as several comparisons for each path.
const BYTES_PER_COMPARISON: usize = 64;
/// The number of matching paths that are recorded for the cost of one lookup.
const MATCHES_PER_LOOKUP: usize = 4;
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
const FILE_OPTIONS: [(&str, FileRole); 13] = [
    ("bmiconfig_path", FileRole::Other),
    ("resolv_conf", FileRole::Other),
    ("schedule_file", FileRole::Other),
    ("seedlist_file", FileRole::Other),
    ("system_mdn_classification_override", FileRole::Other),
    ("system_smtp_classification_override", FileRole::Other),
    ("tls_ca", FileRole::Authorities),
    ("tls_certificate", FileRole::Certificate),
    ("tls_client_ca", FileRole::Authorities),
    ("tls_dhparams_file", FileRole::Other),
    ("tls_key", FileRole::Key),
    ("user_mdn_classification_override", FileRole::Other),
    ("user_smtp_classification_override", FileRole::Other),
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
    pub product: Product,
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

/// Whether the target of a reference has to exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Required,
    Optional,
}

/// What a file is used as.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileRole {
    Certificate,
    Key,
    Authorities,
    Script,
    LuaModule,
    Other,
}

impl FileRole {
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Certificate => "certificate",
            Self::Key => "key",
            Self::Authorities => "CA file",
            Self::Script => "script",
            Self::LuaModule => "Lua module",
            Self::Other => "file",
        }
    }
}

/// What the value of an option refers to.
#[derive(Clone, Copy)]
enum Target {
    Name(NameKind, Presence),
    File(FileRole),
    /// The name of a module, or the absolute path of a script.
    Lua,
    /// A store of passwords, as `SCHEME://` or `SCHEME://PATH`.
    AuthUri,
    Unknown,
}

impl Target {
    fn of(option: MergedOption<'_>) -> Self {
        let stanza = option.stanza();
        let is_named = |name: &str| option.name().eq_ignore_ascii_case(name);
        if let Some((kind, presence)) = NameKind::of_option(option.name(), stanza.scope()) {
            return Self::Name(kind, presence);
        }
        if let Some(&(_, role)) = FILE_OPTIONS.iter().find(|(name, _)| is_named(name)) {
            return Self::File(role);
        }

        let is_in_script_stanza =
            matches!(stanza.scope(), Some(OptionScope::Script | OptionScope::Hook))
                || stanza
                    .parent()
                    .is_some_and(|parent| parent.is("sieve") || parent.is("scriptlet"));
        let is_script = is_in_script_stanza && (is_named("source") || is_named("script"));
        if !is_script {
            Self::Unknown
        } else if stanza.ancestors().any(|outer| outer.is("scriptlet")) {
            Self::Lua
        } else {
            Self::File(FileRole::Script)
        }
    }
}

/// Whether a value may contain a path or a query. Lists and dictionaries always may.
fn may_refer(setting: Setting<'_>) -> bool {
    setting.value().text().is_none_or(|text| text.contains(WORKING_COPY) || text.starts_with(QUERY))
}

/// A reference to a file.
#[derive(Clone)]
pub(super) struct FileUse<'s> {
    pub origin: Origin<'s>,
    pub role: FileRole,
    /// The path or the module's name, which identifies the reference in any revision.
    pub written: String,
    /// The path that is looked up.
    pub path: String,
    /// If false, the file may be optional, generated or elsewhere, so only its removal is a problem.
    pub is_required: bool,
    pub nodes: NodeSet,
}

impl<'s> FileUse<'s> {
    pub(super) fn new(origin: Origin<'s>, role: FileRole, path: &str, nodes: &NodeSet) -> Self {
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
    pub(super) fn new(site: &'s Site, product: Product) -> Self {
        let mut survey = Self::empty(site, product);
        let configuration = survey.configuration;
        for option in configuration.options() {
            survey.follow_option(option);
        }
        for module in configuration.root().children() {
            keys::survey(&mut survey, module);
        }
        while let Some((script, nodes)) = survey.pending.pop_first() {
            survey.follow_script(script, &nodes);
        }
        survey
    }

    /// A survey that has not followed any reference yet.
    pub(super) fn empty(site: &'s Site, product: Product) -> Self {
        let configuration = site.configuration_of(product);
        let mut survey = Self {
            site,
            configuration,
            product,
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
            changes_module_path: site.files.values().any(|file| file.script.changes_module_path),
            work: 0,
        };
        let may_run = |&node: &NodeId| {
            let has = |name| survey.has(&format!("{}/{name}", configuration.nodes()[node].name));
            // A directory with only the manager's main file belongs to a machine without a mail server.
            survey.is_manager() || !has(MANAGER_MAIN_FILE) || has(MAIN_FILE)
        };
        survey.nodes = configuration.nodes().all().iter().filter(may_run).collect();
        survey
    }

    pub(super) fn is_manager(&self) -> bool {
        self.product == Product::Manager
    }

    /// Whether an option or a script names the file, or a directory or pattern that includes it.
    pub(super) fn refers_to(&self, path: &str) -> bool {
        self.used.contains_key(path) || self.covered.contains(path)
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
            for &path in &self.paths {
                by_name.entry(file_name(path)).or_default().push(path);
            }
            by_name
        });
        by_name.get(name).map_or(&[], Vec::as_slice)
    }

    /// Of the nodes that do not find a relative path, those that certainly lack it. An assumed node may really search
    /// the directory that has the file, as with a directory for a group of nodes. That is ruled out if both
    /// directories have a file of the same name, because one would hide the other.
    pub(super) fn lacking(&self, nodes: &NodeSet, path: &str) -> NodeSet {
        let holders: Vec<_> = self
            .named(file_name(path))
            .iter()
            .take(MAX_NAMESAKES)
            .filter(|file| is_node_specific(file) && below_top(file) == path)
            .map(|file| top_directory(file))
            .take(MAX_HOLDERS)
            .collect();
        let lacks = |&node: &NodeId| {
            let node = &self.configuration.nodes()[node];
            let is_shared = |own: &&str| {
                holders.iter().any(|top| self.has(&format!("{top}/{}", below_top(own))))
            };
            !node.is_assumed
                || holders.is_empty()
                || self.below(&format!("{}/", node.name)).iter().take(MAX_COMPARED).any(is_shared)
        };
        (nodes & &self.nodes).iter().filter(lacks).collect()
    }

    fn follow_option(&mut self, option: MergedOption<'s>) {
        let target = Target::of(option);
        if matches!(target, Target::Unknown) && !option.settings().any(may_refer) {
            return;
        }
        if option.name().eq_ignore_ascii_case("local_changes_file") {
            return;
        }

        let is_auth = option
            .name()
            .get(.."auth".len())
            .is_some_and(|start| start.eq_ignore_ascii_case("auth"));
        for (setting, nodes) in option.winners() {
            let items = setting.value().items().map(|item| (None, item));
            let entries = setting.value().entries().map(|(key, value)| (Some(key), value));
            for (key, value) in items.chain(entries) {
                let Some(text) = value.text().filter(|text| !text.is_empty()) else { continue };
                let is_uri = is_auth && key.is_some_and(|key| key.eq_ignore_ascii_case("uri"));
                let target = if is_uri { Target::AuthUri } else { target };
                self.follow_value(target, text, value.location().into(), &nodes);
            }
        }
    }

    fn follow_value(&mut self, target: Target, text: &'s str, origin: Origin<'s>, nodes: &NodeSet) {
        if self.record_query(text, origin, nodes) {
            return;
        }
        let file_use = |role, path| FileUse::new(origin, role, path, nodes);
        match target {
            Target::Name(kind, presence) => self.record_name(kind, text, origin, nodes, presence),
            Target::File(role) => self.follow_file(file_use(role, text)),
            Target::Lua if text.starts_with('/') => {
                self.follow_file(file_use(FileRole::Script, text))
            }
            Target::Lua => self.follow_module(file_use(FileRole::Script, text), Required),
            Target::AuthUri => match text.split_once("://") {
                Some((scheme, "")) => {
                    self.record_name(NameKind::AuthScheme, scheme, origin, nodes, Required)
                }
                Some(("file" | "digest" | "groups", path)) => {
                    self.follow_file(file_use(FileRole::Other, path))
                }
                _ => self.follow_path_in(text, origin, nodes),
            },
            Target::Unknown => self.follow_path_in(text, origin, nodes),
        }
    }

    fn follow_script(&mut self, file: &'s str, nodes: &NodeSet) {
        let Some(analysis) = self.site.files.get(file) else { return };
        for mention in &analysis.script.mentions {
            let origin = Origin { file, span: mention.span };
            let name = &*mention.name;
            let file_use = |role| FileUse::new(origin, role, name, nodes);
            match mention.kind {
                Mentioned::Binding => {
                    self.record_name(NameKind::Binding, name, origin, nodes, Required)
                }
                Mentioned::BindingGroup => {
                    self.record_name(NameKind::Group, name, origin, nodes, Required)
                }
                Mentioned::Datasource => {
                    self.record_name(NameKind::Datasource, name, origin, nodes, Required)
                }
                Mentioned::Pool => self.record_name(NameKind::Pool, name, origin, nodes, Required),
                Mentioned::Module => self.follow_module(file_use(FileRole::LuaModule), Required),
                Mentioned::OptionalModule => {
                    self.follow_module(file_use(FileRole::LuaModule), Optional)
                }
                Mentioned::Script if self.record_query(name, origin, nodes) => {}
                Mentioned::Script => self.follow_file(file_use(FileRole::Script)),
                Mentioned::Path => self.follow_path_in(name, origin, nodes),
            }
            if !self.is_complete() {
                return;
            }
        }
    }

    fn record_name(
        &mut self,
        kind: NameKind,
        name: &'s str,
        origin: Origin<'s>,
        nodes: &NodeSet,
        presence: Presence,
    ) {
        if name.len() <= MAX_LENGTH && !name.contains(['%', '$']) && self.spend(1) {
            self.names.push(NameUse {
                kind,
                name,
                origin,
                nodes: nodes & &self.nodes,
                is_required: presence == Required,
            });
        }
    }

    /// Records the data source of a query that stands in for a file, and returns whether the text is one.
    fn record_query(&mut self, text: &'s str, origin: Origin<'s>, nodes: &NodeSet) -> bool {
        let Some((name, _)) = text.strip_prefix(QUERY).and_then(|query| query.split_once(':'))
        else {
            return false;
        };
        self.record_name(NameKind::Datasource, name, origin, nodes, Required);
        true
    }

    /// Records a text that may contain a path in the working copy, as in `sqlite:PATH` or `PATH;OPTIONS`.
    fn follow_path_in(&mut self, text: &str, origin: Origin<'s>, nodes: &NodeSet) {
        let Some(start) = text.find(WORKING_COPY) else { return };
        let path = text[start..].split([';', '?', ' ', '%']).next().unwrap_or_default();
        // With a placeholder, the text is a template and names no single file.
        if !text[start + path.len()..].starts_with(['?', '%']) {
            self.follow_file(FileUse::new(origin, FileRole::Other, path, nodes).optional());
        }
    }

    /// Resolves the name of a Lua module. The absence of an optional one is never a problem.
    fn follow_module(&mut self, module: FileUse<'s>, presence: Presence) {
        let first = module.written.split(['.', '/']).next().unwrap_or_default();
        let is_installed = INSTALLED_MODULES.split(' ').any(|installed| installed == first);
        if first == "msys" {
            if module.written.ends_with("default_policy") {
                for name in POLICY_MODULES {
                    self.follow_module(
                        FileUse { written: name.to_owned(), ..module.clone() },
                        Optional,
                    );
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
            let matching: Vec<_> =
                files.into_iter().filter(|file| file.ends_with(&suffix)).collect();
            for file in &matching {
                self.mark(file, &nodes);
            }
            if !matching.is_empty() {
                nodes = NodeSet::default();
            }
        }
        let is_required = !is_installed && !self.changes_module_path;
        if presence == Required {
            self.conclude(FileUse { path, is_required, ..module }, nodes);
        }
    }

    pub(super) fn follow_file(&mut self, file: FileUse<'s>) {
        let mut nodes = self.find(&file.path, &file.nodes);
        if file.role == FileRole::Script {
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
        let comparisons = files.len() * pattern.len().div_ceil(BYTES_PER_COMPARISON);
        if !self.spend(1 + comparisons / PATHS_PER_LOOKUP) {
            return;
        }
        files.retain(|file| matches_stars(pattern, file));
        self.covered.extend(&files);
        self.spend(files.len() / MATCHES_PER_LOOKUP);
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
                for directory in
                    nodes[node].search_path.iter().filter_map(|path| in_working_copy(path))
                {
                    searchers.entry(directory).or_default().insert(node);
                }
            }
            searchers
        });
        nodes.is_subset(searchers.get(directory)?).then_some(file)
    }

    /// Records that the nodes use a file. It is queued only for new nodes, or scripts that load each other would loop.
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
