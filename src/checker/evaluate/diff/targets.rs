//! The domains, hosts or peers that the stanzas of one option can tell apart.
//!
//! Each case that can have its own value is a *target*. With the stanzas `Domain "a.test"` and `Domain "/test$/"` there
//! are three: `a.test`, which both *arguments* match, the other names that end in `test`, and all the rest. An
//! *overlap* is a further target for the names that match two regular expressions.

use std::collections::BTreeSet;

use super::overlap::FixedEnds;
use super::sides::{Sides, TESTS_PER_STEP};
use super::suspects::Suspect;
use super::units::Family;
use crate::id_set::set_member;
use crate::{DomainPattern, MergedStanza, network};

/// The cost of compiling a regular expression, in steps.
const COMPILE_COST: usize = 5_000;
/// The cost of each state of a compiled expression, in steps.
const STATE_COST: usize = 10;
/// How many pairs of a state and a byte of a name count as one step.
const MATCHED_PER_STEP: usize = 32;
/// The cost of keeping a target for two regular expressions, which bounds their number.
const OVERLAP_COST: usize = 300;

/// An index into [`Targets::arguments_by_target`].
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct TargetId(pub usize);
set_member!(TargetId);

/// An index into [`Targets::arguments`].
pub(super) type ArgumentIndex = usize;

/// An argument that is a regular expression.
struct PatternArgument<'a> {
    index: ArgumentIndex,
    text: &'a str,
    ends: FixedEnds,
}

/// The targets are numbered: first one for each argument, then one for everything else, then the overlaps.
///
/// A regular expression stands for the names that match only it, and an overlap for those that match two. A name that
/// matches more needs no target, because only one stanza wins before the change and one after it.
pub(super) struct Targets {
    /// The normalized arguments of the stanzas, sorted.
    pub arguments: Vec<String>,
    /// The arguments that match each target.
    pub arguments_by_target: Vec<Vec<ArgumentIndex>>,
    /// The targets that each argument matches.
    pub targets_by_argument: Vec<Vec<TargetId>>,
    /// Whether a regular expression could not be applied to the names.
    pub has_unusable_pattern: bool,
}

impl Targets {
    /// Finds the targets that these `Domain`, `Host` or `Peer` stanzas tell apart, and the arguments that match each.
    pub(super) fn new<'c>(
        sides: &Sides<'_>,
        family: Family,
        suspect: &Suspect<'_>,
        stanzas: impl Iterator<Item = MergedStanza<'c>>,
    ) -> Self {
        let arguments: BTreeSet<_> = stanzas.filter_map(argument).collect();
        let arguments = Vec::from_iter(arguments);
        // Each argument matches the target with its own index. The next target is the one that nothing matches.
        let mut arguments_by_target: Vec<_> = (0..arguments.len()).map(|own| vec![own]).collect();
        arguments_by_target.push(Vec::new());
        let targets_by_argument = vec![Vec::new(); arguments.len()];
        let mut targets = Self {
            arguments,
            arguments_by_target,
            targets_by_argument,
            has_unusable_pattern: false,
        };
        match family {
            Family::Peers => targets.match_networks(sides),
            _ => targets.match_patterns(sides, suspect),
        }
        for (target, arguments) in targets.arguments_by_target.iter().enumerate() {
            for &argument in arguments {
                targets.targets_by_argument[argument].push(TargetId(target));
            }
        }
        targets
    }

    pub(super) fn count(&self) -> usize {
        self.arguments_by_target.len()
    }

    /// The target for everything that no argument matches.
    pub(super) fn other(&self) -> TargetId {
        TargetId(self.arguments.len())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = TargetId> {
        (0..self.count()).map(TargetId)
    }

    /// The targets that stand for one argument each.
    pub(super) fn named(&self) -> impl Iterator<Item = TargetId> {
        (0..self.arguments.len()).map(TargetId)
    }

    pub(super) fn is_overlap(&self, TargetId(target): TargetId) -> bool {
        target > self.arguments.len()
    }

    /// The index of a stanza's argument in `arguments`.
    pub(super) fn argument_of(&self, stanza: MergedStanza<'_>) -> Option<ArgumentIndex> {
        self.arguments.binary_search(&argument(stanza)?).ok()
    }

    /// Records for each network the wider ones that contain it.
    fn match_networks(&mut self, sides: &Sides<'_>) {
        let networks: Vec<_> = self.arguments.iter().map(|argument| network(argument)).collect();
        for (target, inner) in networks.iter().enumerate() {
            let Some(inner) = inner else { continue };
            if !sides.spend(networks.len() / TESTS_PER_STEP) {
                return;
            }
            for (argument, outer) in networks.iter().enumerate() {
                // The target of a network has the index of its argument, which is recorded already.
                if argument != target && outer.is_some_and(|outer| outer.contains(inner)) {
                    self.arguments_by_target[target].push(argument);
                }
            }
        }
    }

    /// Records for each name the regular expressions that match it, and adds the overlaps.
    fn match_patterns(&mut self, sides: &Sides<'_>, suspect: &Suspect<'_>) {
        let mut patterns = Vec::new();
        let mut names = Vec::new();
        for (index, argument) in self.arguments.iter().enumerate() {
            match argument.strip_prefix('/').and_then(|rest| rest.strip_suffix('/')) {
                Some(text) => {
                    patterns.push(PatternArgument { index, text, ends: FixedEnds::of(text) })
                }
                None => names.push((index, argument)),
            }
        }

        let name_bytes: usize = names.iter().map(|(_, name)| name.len() + 1).sum();
        for PatternArgument { index, text, .. } in &patterns {
            if names.is_empty() || !sides.spend(COMPILE_COST) {
                break;
            }
            let Ok(pattern) = DomainPattern::new(text) else {
                self.has_unusable_pattern = true;
                continue;
            };
            // At worst, matching visits every state for every byte of every name.
            if !sides.spend(pattern.states() * (STATE_COST + name_bytes / MATCHED_PER_STEP)) {
                return;
            }
            let mut is_match = pattern.matcher();
            for (target, _) in names.iter().filter(|(_, name)| is_match(name)) {
                self.arguments_by_target[*target].push(*index);
            }
        }
        self.arguments_by_target.extend(overlaps(sides, suspect, &patterns));
    }
}

/// The pairs of patterns that one name might match, and of which at least one is involved in the change.
fn overlaps(
    sides: &Sides<'_>,
    suspect: &Suspect<'_>,
    patterns: &[PatternArgument<'_>],
) -> Vec<Vec<ArgumentIndex>> {
    let mut pairs = Vec::new();
    let suspects = patterns.iter().filter(|pattern| suspect.patterns.contains(pattern.text));
    for first in suspects.take_while(|_| sides.spend(patterns.len())) {
        for second in patterns {
            // Two suspects meet twice in these loops, so only the meeting in ascending order counts.
            let is_new = second.index > first.index || !suspect.patterns.contains(second.text);
            if is_new && !first.ends.excludes(&second.ends) && sides.spend(OVERLAP_COST) {
                pairs.push(vec![first.index.min(second.index), first.index.max(second.index)]);
            }
        }
    }
    pairs
}

fn argument(stanza: MergedStanza<'_>) -> Option<String> {
    stanza.normalized_argument().map(Into::into)
}
