//! The effective values of options in a scope, and the statements that they come from.

use std::collections::BTreeSet;

use ecconfigd_api::{
    EffectiveValue, Evaluation, EvaluationNote, Inspection, InspectionResult, ValueOrigin,
};
use ecconfigd_changes::{InspectionRequest, ScopeNames, known_nodes, scope_names};
use ecconfigd_control::Error;
use ecconfigd_evaluate::options::ValueType;
use ecconfigd_evaluate::{NodeProfile, OptionQuery, options};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_validation::{InspectionError, SiteQuery, counted};
use hyper::StatusCode;
use tokio::runtime::Handle;

use super::preview::source_link;
use crate::html::{
    ButtonStyle, Card, EmptyState, FactList, FieldKind, HtmlForm, HtmlTable, Notice, Page,
    Paragraph, Phrase, Tone,
};
use crate::parameters::url;
use crate::visit::Visit;

/// Values per page, in the list of all options.
const VALUES: usize = 200;
/// Cards per page, if the nodes differ in one option.
const CARDS: usize = 20;
/// Maximum number of suggestions for nodes, bindings and domains.
const MAX_SUGGESTIONS: usize = 1_000;
/// Maximum number of nodes that are named for a value.
const MAX_NAMED_NODES: usize = 3;
/// Maximum number of notes in one place.
const MAX_NOTES: usize = 20;

/// The result of a query, with the subcluster that it is about.
struct Exploration<'a> {
    visit: &'a Visit,
    subcluster: &'a str,
    inspection: &'a Inspection,
}

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let app = &visit.app;
    let caller = &visit.visitor.caller;
    let mut page = Page::new("Explore");
    page.subtitle =
        "The value that the mail server uses for an option, and where it comes from.".into();
    let all = app.store.names();
    let mut names = Vec::from_iter(all.iter().map(|name| name.as_str()));
    names.retain(|name| *name != GLOBAL && caller.may(app, Action::ReadFiles(name)));
    let first = names.iter().find(|name| **name == "default").or(names.first()).copied();
    let wanted = Some(visit.parameters.get("s")).filter(|name| !matches!(*name, "" | GLOBAL));
    let Some(name) = wanted.or(first) else {
        let next =
            Phrase::from("To create one, run ") + Phrase::typed("eccfg subcluster create NAME");
        page.add(EmptyState::new("There are no subclusters", next));
        return Ok(page);
    };
    app.authorize(caller.actor(), Action::ReadFiles(name))?;
    // A large configuration needs as much memory as a large file.
    let _permit = Handle::current().block_on(app.pools.large_reads.acquire_for(caller))?;
    let nodes =
        known_nodes(visit.reports.iter().flat_map(|reports| reports.most_trusted_first()), name);
    page.section("", form(visit, name, &names, &nodes)?);
    match evaluate(visit, name, &nodes)? {
        Ok(inspection) => {
            Exploration { visit, subcluster: name, inspection: &inspection }.add_to(&mut page)
        }
        Err(error) => page.fail(StatusCode::BAD_REQUEST, error),
    }
    Ok(page)
}

fn form(
    visit: &Visit,
    name: &str,
    subclusters: &[&str],
    nodes: &[NodeProfile],
) -> Result<HtmlForm, Error> {
    let text = |form: HtmlForm, name, label| {
        form.field(FieldKind::Text, name, label, visit.parameters.get(name))
    };
    let ScopeNames { bindings, domains } = scope_names(&visit.app.store, name)?;
    let options = options::all().iter().filter(|spec| spec.value_type != ValueType::Stanza);
    let choices = subclusters.iter().map(|name| (name, name));
    let mut form = HtmlForm::get("explore").select("s", "Subcluster", name, choices);
    form = text(form, "node", "Node")
        .suggesting(nodes.iter().map(|node| &node.name).take(MAX_SUGGESTIONS));
    form = text(form, "binding", "Binding").suggesting(bindings.iter().take(MAX_SUGGESTIONS));
    form = text(form, "domain", "Domain").suggesting(domains.iter().take(MAX_SUGGESTIONS));
    form = text(form, "option", "Option")
        .suggesting(BTreeSet::from_iter(options.map(|spec| spec.name)));
    Ok(form.button(ButtonStyle::Primary, "", "Show"))
}

/// The inner error means that the query is at fault.
fn evaluate(
    visit: &Visit,
    name: &str,
    nodes: &[NodeProfile],
) -> Result<Result<Inspection, InspectionError>, Error> {
    let mut words = Vec::new();
    for scope in ["binding", "domain"] {
        if let Some(argument) = visit.parameters.text(scope) {
            words.extend([scope, argument]);
        }
    }
    words.extend(visit.parameters.text("option"));
    let query = match OptionQuery::parse(&words) {
        Ok(query) => SiteQuery::Values(Box::new(query)),
        Err(error) => return Ok(Err(error.into())),
    };
    let node = visit.parameters.text("node").map(str::to_owned);
    let mut request = InspectionRequest { query, node, revision: None, global_revision: None };
    let reports = visit.reports.iter().flat_map(|reports| reports.most_trusted_first());
    let other_files = request.follow_node(&visit.app.store, name, reports);
    let mut inspection = request.run(&visit.app.store, name, nodes)?;
    if let Ok(inspection) = &mut inspection {
        inspection.warnings.splice(..0, other_files);
    }
    Ok(inspection)
}

impl Exploration<'_> {
    fn add_to(&self, page: &mut Page) {
        let InspectionResult::Values(found) = &self.inspection.result else { return };
        let own = self.inspection.revision.unwrap_or_default();
        let global = self.inspection.global_revision.unwrap_or_default();
        let release = format!("{} r{own} and global r{global}", self.subcluster);
        page.add(Paragraph::muted(match self.visit.parameters.text("node") {
            Some(_) => format!("Evaluated for {release}, without any uncommitted changes on the node."),
            None => format!("Evaluated for the newest release, {release}. To see what a node runs, enter its name."),
        }));
        let silent = self.visit.reports.iter().flat_map(|reports| &reports.silent);
        let silent = silent
            .map(|server| format!("Server {server} did not respond, so nodes may be missing."));
        for warning in self.inspection.warnings.iter().cloned().chain(silent) {
            page.add(Notice::new(Tone::Warning, warning));
        }
        let size = if found.option.is_some() { CARDS } else { VALUES };
        let (shown, links) = self.visit.paged(found.values.len(), size);
        let values = &found.values[shown];
        if found.option.is_some() {
            for value in values {
                page.add(self.card(found, value));
            }
        } else {
            page.section(format!("Options set for {}", scope(found)), self.table(values));
        }
        page.add(links);

        for remark in found.notes.iter().take(MAX_NOTES) {
            page.add(note(remark));
        }
    }

    fn table(&self, values: &[EffectiveValue]) -> HtmlTable {
        let row = |value: &EffectiveValue| {
            let parameters = &self.visit.parameters;
            let href = url(
                "explore",
                &[
                    ("s", &self.subcluster),
                    ("node", &parameters.get("node")),
                    ("binding", &parameters.get("binding")),
                    ("domain", &parameters.get("domain")),
                    ("option", &value.option),
                ],
            );
            let origin = value.origin.as_ref();
            let notes =
                value.notes.iter().take(MAX_NOTES).map(|note| Phrase::marked("detail", &note.text));
            [
                Phrase::link(&value.option, href),
                Phrase::typed(value.value.as_deref().unwrap_or("not set"))
                    + Phrase::join("", notes),
                node_names(&value.nodes).into(),
                origin.map(|origin| Phrase::from(&origin.stanza)).unwrap_or_default(),
                origin.map_or_else(|| Phrase::muted("default"), |origin| self.source(origin)),
            ]
        };
        HtmlTable::new(["Option", "Value", "Only on", "Set in", "Source"], values.iter().map(row))
            .or_empty("No option is set in this scope", "Enter an option to see its default.")
    }

    fn card(&self, found: &Evaluation, value: &EffectiveValue) -> Card {
        let shown =
            value.value.as_ref().map_or(" is not set".to_owned(), |text| format!(" = {text}"));
        let mut card = Card::new(format!("{}{shown}", value.option));
        if value.origin.is_none() && value.value.is_some() {
            card = card.action(Phrase::badge(Tone::Neutral, "Default"));
        }
        if value.needs_restart {
            card = card.action(Phrase::badge(Tone::Warning, "A change needs a restart"));
        }
        let origin = value.origin.as_ref();
        let nodes = match (&value.nodes[..], self.visit.parameters.get("node").trim()) {
            ([], "") => "all nodes".to_owned(),
            ([], node) => node.to_owned(),
            (nodes, _) => node_names(nodes),
        };
        card = card.with(FactList::new([
            ("Scope", scope(found).into()),
            ("Nodes", nodes.into()),
            ("Source", origin.map(|origin| self.source(origin)).unwrap_or_default()),
            ("Set in", origin.map(|origin| Phrase::from(&origin.stanza)).unwrap_or_default()),
            (
                "Last changed",
                origin.and_then(|origin| self.last_change(origin)).unwrap_or_default(),
            ),
            (
                "Limit",
                value
                    .sharing
                    .as_ref()
                    .map(|sharing| Phrase::from(&sharing.text))
                    .unwrap_or_default(),
            ),
            ("Search order", value.chain.join(" → ").into()),
        ]));
        let earlier = value.overrides.iter().map(|origin| (origin, "earlier in the same stanza"));
        let hidden = value.hides.iter().map(|origin| (origin, "later in the search order"));
        let rows = earlier.chain(hidden).map(|(origin, reason)| {
            [
                Phrase::typed(&origin.value),
                (&origin.stanza).into(),
                self.source(origin),
                Phrase::muted(reason),
            ]
        });
        card = card.with(HtmlTable::new(["Overrides", "Set in", "Source", "Reason"], rows));
        card.with_all(value.notes.iter().take(MAX_NOTES).map(note))
    }

    fn source(&self, origin: &ValueOrigin) -> Phrase {
        let Inspection { revision, global_revision, .. } = *self.inspection;
        let revision = if is_in_global(origin) { global_revision } else { revision };
        source_link(self.subcluster, revision, &origin.file, origin.line as usize)
    }

    fn last_change(&self, origin: &ValueOrigin) -> Option<Phrase> {
        let name = if is_in_global(origin) { GLOBAL } else { self.subcluster };
        let link = super::phrases::revision_link(name, origin.revision?);
        Some(link + " by " + origin.author.as_ref()?)
    }
}

fn is_in_global(origin: &ValueOrigin) -> bool {
    origin.file.starts_with("global/")
}

fn scope(found: &Evaluation) -> &str {
    if found.scope.is_empty() { "the global scope" } else { &found.scope }
}

fn note(note: &EvaluationNote) -> Paragraph {
    let nodes = if note.nodes.is_empty() {
        String::new()
    } else {
        format!(" (on {})", node_names(&note.nodes))
    };
    Paragraph::muted(format!("Note: {}{nodes}", note.text))
}

/// An empty name stands for the nodes that have no directory of their own.
fn node_names(nodes: &[String]) -> String {
    let named = nodes.iter().take(MAX_NAMED_NODES);
    let named =
        Vec::from_iter(named.map(|name| if name.is_empty() { "other nodes" } else { name }))
            .join(", ");
    match nodes.len().saturating_sub(MAX_NAMED_NODES) {
        0 => named,
        rest => format!("{named} and {}", counted(rest, "more node")),
    }
}
