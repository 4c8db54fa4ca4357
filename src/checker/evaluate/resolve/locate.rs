//! Checks that the stanzas and the option of a query exist.

use super::chain::{Chain, OptionRule};
use super::query::KEYWORDS;
use super::{DEFAULT, OptionQuery, QueryError, QueryScope, Resolver};
use crate::nodes::listed;
use crate::options::{OptionScope, OptionSpec, ValueType, similar, similar_option};
use crate::{MergedStanza, NodeSet};

/// Maximum number of names in a list for users.
pub(super) const MAX_LISTED: usize = 5;

/// A query with the groups and the listener filled in.
pub(super) struct Located {
    pub query: OptionQuery,
    /// Those of the requested nodes that have the stanzas. There is at least one.
    pub nodes: NodeSet,
}

/// Finds the stanzas that a query names, fills in the groups and the listener that it leaves out, and narrows `nodes`
/// to those that have all of these stanzas. Fails if no node is left.
pub(super) fn locate(
    resolver: &Resolver<'_>,
    query: &OptionQuery,
    nodes: &NodeSet,
) -> Result<Located, QueryError> {
    let root = resolver.root;
    let mut located = Located { query: query.clone(), nodes: nodes.clone() };
    let is_stanza =
        |name: &str| root.option(name).is_none() && root.children().any(|child| child.is(name));
    let is_global = query.scope == QueryScope::default();
    // A single word is parsed as an option, but may be the name of a module's stanza.
    let is_lone_stanza = is_global && query.option.as_deref().is_some_and(is_stanza);
    if !query.scope.stanzas.is_empty() || is_lone_stanza {
        let words: Vec<_> =
            query.scope.words().into_iter().chain(query.option.as_deref()).collect();
        located.follow_stanza_path(resolver, &words)?;
        return Ok(located);
    }

    let scope = &query.scope;
    located.query.scope.binding_group = located.narrow_to_member(
        resolver,
        OptionScope::Binding,
        &scope.binding_group,
        &scope.binding,
    )?;
    located.query.scope.pathway_group = located.narrow_to_member(
        resolver,
        OptionScope::Pathway,
        &scope.pathway_group,
        &scope.pathway,
    )?;
    if let Some(kind) = resolver.listener_kind(scope) {
        located.query.scope.listener = Some(kind);
        let listener = located.narrow_to_child(root, kind.label(), None)?;
        if scope.listen.is_some() {
            located.narrow_to_child(listener, "listen", scope.listen.as_deref())?;
        }
    }
    Ok(located)
}

impl Located {
    /// Narrows the nodes to those that have the binding or pathway `name` and the `group`, as far as these are given.
    /// Returns the group for the query: that of the only definition if all remaining nodes have it, or else the given
    /// one.
    fn narrow_to_member(
        &mut self,
        resolver: &Resolver<'_>,
        scope: OptionScope,
        group: &Option<String>,
        name: &Option<String>,
    ) -> Result<Option<String>, QueryError> {
        let root = resolver.root;
        let kind = scope.label().to_ascii_lowercase();
        let group_kind = format!("{kind}_group");
        // The binding `default` and its group exist even without a stanza.
        let is_implicit = |name: &str| scope == OptionScope::Binding && name == DEFAULT;
        if let Some(group) = group.as_deref().filter(|group| !is_implicit(group)) {
            self.narrow_to_child(root, &group_kind, Some(group))?;
        }
        let Some(name) = name else { return Ok(group.clone()) };

        let mut defined = resolver.definitions(scope, name);
        defined.retain(|stanza| stanza.nodes().intersects(&self.nodes));
        let Some(&first) = defined.first() else {
            if is_implicit(name) {
                return Ok(group.clone());
            }
            let all = root.configuration().stanzas().filter(|stanza| stanza.scope() == Some(scope));
            return Err(self.undefined_error(root, &kind, Some(name), all.collect()));
        };
        if let Some(group) = group {
            let parent = root.child(&group_kind, Some(group));
            defined.retain(|stanza| stanza.parent() == parent);
            if defined.is_empty() {
                let summary = format!("{kind} \"{name}\" is not in {group_kind} \"{group}\"");
                return Err(
                    QueryError::not_found(summary).note(format!("it is defined as {first}"))
                );
            }
        }

        // The default binding also exists on the nodes that have no stanza for it.
        if !is_implicit(name) {
            let mut nodes = NodeSet::default();
            for stanza in &defined {
                nodes |= stanza.nodes();
            }
            self.nodes = &self.nodes & &nodes;
        }
        Ok(match defined[..] {
            [only] if self.nodes.is_subset(only.nodes()) => {
                only.parent().and_then(MergedStanza::argument).map(str::to_owned)
            }
            _ => group.clone(),
        })
    }

    /// Replaces the query by following `words` down from the top level, and narrows the nodes on the way.
    ///
    /// The existing stanzas decide what a word is. In `a b`, `b` is an argument if the stanza `a "b"` exists, and
    /// otherwise a stanza or the option inside `a`.
    fn follow_stanza_path(
        &mut self,
        resolver: &Resolver<'_>,
        words: &[&str],
    ) -> Result<(), QueryError> {
        let mut stanza = resolver.root;
        let mut rest = words;
        self.query = OptionQuery::default();
        while let [name, tail @ ..] = rest {
            let next = tail.first().copied();
            // Two are enough to tell whether there is none, one or several.
            let same_name: Vec<_> =
                stanza.children().filter(|child| child.is(name)).take(2).collect();
            // The last word is the option, unless only a stanza has that name.
            if tail.is_empty() && (same_name.is_empty() || stanza.option(name).is_some()) {
                self.query.option = Some((*name).to_owned());
                break;
            }

            let with_argument = match next {
                // A binding is found in whichever group it is.
                Some(argument)
                    if name.eq_ignore_ascii_case("binding") && stanza == resolver.root =>
                {
                    resolver.definitions(OptionScope::Binding, argument).first().copied()
                }
                Some(argument) => stanza.child(name, Some(argument)),
                None => None,
            };
            // The name of the only instance can be left out.
            let only_instance = match same_name[..] {
                [only] if next.is_none_or(|word| can_be_inside(only, word)) => Some(only),
                _ => None,
            };
            let without_argument = stanza.child(name, None).or(only_instance);

            rest = if with_argument.is_some() { &tail[1..] } else { tail };
            stanza = match with_argument
                .or(without_argument)
                .filter(|child| child.nodes().intersects(&self.nodes))
            {
                Some(found) => found,
                // In an error, the next word counts as an argument only if stanzas of this name exist.
                None => {
                    self.narrow_to_child(stanza, name, next.filter(|_| !same_name.is_empty()))?
                }
            };
            self.nodes = &self.nodes & stanza.nodes();
        }

        let path = stanza.ancestors().filter(|outer| outer.parent().is_some());
        let path = path.map(|outer| (outer.name().to_owned(), outer.argument().map(str::to_owned)));
        self.query.scope.stanzas = path.collect();
        self.query.scope.stanzas.reverse();
        Ok(())
    }

    /// Finds a child stanza, and narrows the nodes to those that have it.
    fn narrow_to_child<'c>(
        &mut self,
        parent: MergedStanza<'c>,
        name: &str,
        argument: Option<&str>,
    ) -> Result<MergedStanza<'c>, QueryError> {
        if let Some(child) = parent.child(name, argument)
            && child.nodes().intersects(&self.nodes)
        {
            self.nodes = &self.nodes & child.nodes();
            return Ok(child);
        }
        let others = parent.children().filter(|child| child.is(name)).collect();
        Err(self.undefined_error(parent, name, argument, others))
    }

    /// The error for a stanza `KIND "NAME"` that the nodes lack in `parent`. It names the nodes that have it, or else
    /// suggests other names. `others` are the stanzas of the same kind, on any node.
    fn undefined_error(
        &self,
        parent: MergedStanza<'_>,
        kind: &str,
        name: Option<&str>,
        others: Vec<MergedStanza<'_>>,
    ) -> QueryError {
        let all_nodes = parent.configuration().nodes();
        let subject = match name {
            Some(name) => format!("{kind} \"{name}\""),
            None => format!("stanza \"{kind}\""),
        };
        if let Some(elsewhere) = others.iter().find(|other| other.argument() == name) {
            let summary =
                format!("{subject} is not defined on {}", all_nodes.describe(&self.nodes));
            let note = format!("it is defined on {}", all_nodes.describe(elsewhere.nodes()));
            return QueryError::not_found(summary).note(note);
        }

        let mut names: Vec<_> = others.iter().filter_map(|other| other.argument()).collect();
        names.sort_unstable();
        names.dedup();
        let mut error = QueryError::not_found(match name {
            None if !names.is_empty() => format!("missing name after \"{kind}\""),
            _ => format!("{subject} is not defined"),
        });
        if !names.is_empty() {
            error = error.note(format!("defined: {}", listed(&names, MAX_LISTED)));
        }
        if let Some(gap) = parent.gaps().find(|gap| gap.nodes.intersects(&self.nodes)) {
            error = error.note(format!("{gap}, so the configuration is not completely known"));
        }
        error.suggest(match name {
            Some(name) => {
                let other_case =
                    names.iter().copied().find(|other| other.eq_ignore_ascii_case(name));
                other_case.or_else(|| similar(name, names))
            }
            None if names.is_empty() => {
                similar(kind, KEYWORDS).or(similar(kind, parent.children().map(MergedStanza::name)))
            }
            None => None,
        })
    }
}

/// Whether the word names something in the stanza, or any documented option.
fn can_be_inside(stanza: MergedStanza<'_>, word: &str) -> bool {
    stanza.option(word).is_some()
        || stanza.children().any(|child| child.is(word))
        || !OptionRule::of(word).specs.is_empty()
}

/// Rejects an option that is not set in any of the chains and is not documented for their scope.
pub(super) fn check_option<'a, 'c: 'a>(
    mut chains: impl Iterator<Item = &'a Chain<'c>>,
    root: MergedStanza<'_>,
    rule: OptionRule<'_>,
) -> Result<(), QueryError> {
    let name = rule.name;
    let is_option = |spec: &&OptionSpec| spec.value_type != ValueType::Stanza;
    let is_known = |chain: &Chain<'_>| {
        // `pathway` is both a stanza and the option that selects one, but the option table lists it only as a stanza.
        let is_documented =
            chain.spec(rule).is_some_and(|spec| is_option(&spec) || rule.is("pathway"));
        // An option that is set where it is not valid gets an answer with a note instead of an error.
        let is_misplaced = |stanza: MergedStanza<'_>| {
            stanza.option(name).is_some() && !rule.is_valid(stanza.scope())
        };
        is_documented
            || chain.settings_by_step(rule).next().is_some()
            || chain.stanzas().any(is_misplaced)
    };
    if chains.any(is_known) {
        return Ok(());
    }

    let scopes = rule.specs.iter().filter(is_option).flat_map(|spec| spec.scopes);
    let scopes: Vec<_> = scopes.map(|scope| scope.label()).collect();
    if !scopes.is_empty() {
        let error = QueryError::invalid(format!("option \"{name}\" is not valid in this scope"));
        return Err(error.note(format!("it is valid in {}", scopes.join(", "))));
    }
    if !rule.specs.is_empty() {
        return Err(QueryError::not_found(format!(
            "\"{name}\" is a stanza that is not defined here"
        )));
    }
    // An undocumented option exists if the site uses it anywhere.
    if root.configuration().options().any(|option| option.is(name)) {
        Ok(())
    } else {
        Err(QueryError::not_found(format!("unknown option \"{name}\""))
            .suggest(similar_option(name, |_| true)))
    }
}
