//! Names of stanzas that must exist somewhere.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_momentum::config::{Code, Diagnostic, Severity};

use super::Site;
use super::findings::SiteFindings;
use super::tree::IncludedFiles;
use crate::configuration::{Place, Reference};
use crate::options::{OptionScope, similar};

/// Maximum number of proposals that are looked for, each among all names.
const MAX_PROPOSALS: usize = 20;

/// Reports names of stanzas that no file has. If the nodes read files that are not in the working copy, or
/// one has mistakes, nothing is known.
pub(super) fn find(site: &Site, places: &[BTreeSet<Place>], findings: &mut SiteFindings<'_>) {
    let leads_away = |target: &IncludedFiles| {
        matches!(target, IncludedFiles::Elsewhere | IncludedFiles::Missing)
    };
    let is_error = |found: &Diagnostic| found.severity == Severity::Error;
    if site.includes.iter().any(|inclusion| leads_away(&inclusion.target))
        || site.files.values().any(|examined| examined.diagnostics.iter().any(is_error))
    {
        return;
    }
    let outlines = || site.files.values().map(|examined| &examined.outline);
    let defined = outlines().flat_map(|outline| &outline.defined);
    let defined: HashSet<(OptionScope, String)> =
        defined.map(|(scope, name)| (*scope, name.to_ascii_lowercase())).collect();
    let is_defined = |reference: &Reference| {
        let name = reference.name.to_ascii_lowercase();
        reference.stanzas.iter().any(|&scope| defined.contains(&(scope, name.clone())))
    };
    let mut proposals = MAX_PROPOSALS;
    for (file, places) in places.iter().enumerate() {
        let Some(examined) = site.examined(file) else { continue };
        if places.is_empty() || places.contains(&Place::TopLevel) {
            continue;
        }
        let missing = examined.outline.references.iter().filter(|reference| !is_defined(reference));
        for reference in missing {
            let names = defined.iter().filter(|(scope, _)| reference.stanzas.contains(scope));
            let names = names.map(|(_, name)| name.as_str());
            let meant = if proposals > 0 { similar(&reference.name, names) } else { None };
            proposals = proposals.saturating_sub(1);
            let help = match meant {
                Some(meant) => format!("did you mean {meant:?}?"),
                None => "correct the name, or add the stanza".to_owned(),
            };
            let stanzas: Vec<_> = reference.stanzas.iter().map(|stanza| stanza.label()).collect();
            let message = format!("there is no {} with this name", stanzas.join(" or "));
            let warning = Diagnostic::warning(reference.span, Code::UndefinedReference, message);
            findings.add(file, None, warning.with_help(help));
        }
    }
}
