//! The checks of the configuration (`validation`), for changes of the live branch.
//!
//! | file | what it knows |
//! |---|---|
//! | `examined_files` | what has been found in files, by their content: shared by all subclusters |
//! | `site_files` | the files of a revision together with those of `global` |
//! | `last_site` | the files that were judged last, which most changes begin with |
//! | `live_change` | what is judged when the live configuration changes |
//! | `global` | the files that every subcluster has, and the rules in them |
//! | `whole_subcluster` | the same apart from pushes: new subclusters, changes by hand, `ecconfigd check` |
//! | `findings` | what the person is told of it |

mod examined_files;
mod findings;
mod global;
mod last_site;
mod live_change;
mod site_files;
mod whole_subcluster;

pub(super) use examined_files::ExaminedFiles;
pub use examined_files::MAX_EXAMINED_BYTES;
pub use findings::{Findings, MAX_FINDINGS};
pub(super) use global::BrokenSettings;
pub use global::settings_on_disk;
pub(super) use last_site::LastSite;
pub use last_site::MAX_SITE_BYTES;
pub(super) use live_change::LiveChange;
pub use whole_subcluster::WholeReport;
