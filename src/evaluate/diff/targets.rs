//! The domains, hosts or peers that the stanzas of one option can tell apart.

use std::collections::BTreeSet;

use super::overlap::FixedEnds;
use super::sides::Sides;
use super::suspects::Suspect;
use super::units::Family;
use crate::{DomainPattern, MergedStanza, network};

/// The cost of compiling a regular expression, in steps.
const COMPILE_COST: usize = 5_000;
/// The cost of each state of a compiled expression, in steps.
const STATE_COST: usize = 10;
/// How many pairs of a state and a byte of a name count as one step.
const MATCHED_PER_STEP: usize = 32;
/// The cost of keeping a target for two regular expressions, which bounds their number.
const OVERLAP_COST: usize = 300;

/// The targets are numbered: first one for each argument, then one for everything else, then the overlaps.
///
/// A regular expression stands for the names that match only it, and an overlap for those that match two. A name that
/// matches more needs no target, because only one stanza wins before the change and one after it.
pub(super) struct Targets {
    /// The normalized arguments of the stanzas, sorted.
    pub arguments: Vec<String>,
    /// The arguments that match each target.
    pub matches: Vec<Vec<usize>>,
    /// The targets that each argument matches.
    pub matched: Vec<Vec<usize>>,
    /// Whether a regular expression could not be applied to the names.
    pub has_unusable_pattern: bool,
}

impl Targets {
    pub(super) fn new<'c>(
        sides: &Sides<'_>,
        family: Family,
        suspect: &Suspect<'_>,
        stanzas: impl Iterator<Item = MergedStanza<'c>>,
    ) -> Self {
        let arguments: BTreeSet<_> = stanzas.filter_map(argument).collect();
        let arguments = Vec::from_iter(arguments);
        let mut matches: Vec<_> = (0..arguments.len()).map(|own| vec![own]).collect();
        matches.push(Vec::new());
        let matched = vec![Vec::new(); arguments.len()];
        let mut targets = Self { arguments, matches, matched, has_unusable_pattern: false };
        match family {
            Family::Peers => targets.match_networks(sides),
            _ => targets.match_patterns(sides, suspect),
        }
        for (target, arguments) in targets.matches.iter().enumerate() {
            arguments.iter().for_each(|&argument| targets.matched[argument].push(target));
        }
        targets
    }

    /// The target for everything that no argument matches.
    pub(super) fn other(&self) -> usize {
        self.arguments.len()
    }

    pub(super) fn index(&self, stanza: MergedStanza<'_>) -> Option<usize> {
        self.arguments.binary_search(&argument(stanza)?).ok()
    }

    fn match_networks(&mut self, sides: &Sides<'_>) {
        let networks: Vec<_> = self.arguments.iter().map(|it| network(it)).collect();
        for (target, inner) in networks.iter().enumerate() {
            let Some(inner) = inner.filter(|_| sides.spend(networks.len() / 4)) else { continue };
            let holds =
                |&it: &usize| it != target && networks[it].is_some_and(|it| it.contains(&inner));
            self.matches[target].extend((0..networks.len()).filter(holds));
        }
    }

    fn match_patterns(&mut self, sides: &Sides<'_>, suspect: &Suspect<'_>) {
        let mut patterns = Vec::new();
        let mut names = Vec::new();
        for (index, argument) in self.arguments.iter().enumerate() {
            match argument.strip_prefix('/').and_then(|it| it.strip_suffix('/')) {
                Some(pattern) => patterns.push((index, pattern, FixedEnds::of(pattern))),
                None => names.push((index, argument)),
            }
        }
        let bytes: usize = names.iter().map(|(_, name)| name.len() + 1).sum();
        for (index, text, _) in
            patterns.iter().take_while(|_| !names.is_empty() && sides.spend(COMPILE_COST))
        {
            let Ok(pattern) = DomainPattern::new(text) else {
                self.has_unusable_pattern = true;
                continue;
            };
            if !sides.spend(pattern.states() * (STATE_COST + bytes / MATCHED_PER_STEP)) {
                return;
            }
            let mut is_match = pattern.matcher();
            for (target, _) in names.iter().filter(|(_, name)| is_match(name)) {
                self.matches[*target].push(*index);
            }
        }
        let is_suspect = |text: &str| suspect.patterns.contains(text);
        let suspects = patterns.iter().filter(|(_, text, _)| is_suspect(text));
        for (one, _, ends) in suspects.take_while(|_| sides.spend(patterns.len())) {
            for (other, text, other_ends) in &patterns {
                let is_new = other > one || !is_suspect(text);
                if is_new && !ends.excludes(other_ends) && sides.spend(OVERLAP_COST) {
                    self.matches.push(vec![*one.min(other), *one.max(other)]);
                }
            }
        }
    }
}

fn argument(stanza: MergedStanza<'_>) -> Option<String> {
    stanza.normalized_argument().map(Into::into)
}
