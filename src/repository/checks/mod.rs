//! The checks of the configuration (`validation`), for changes of the live branch.
//!
//! | file | what it knows |
//! |---|---|
//! | `examined_files` | what has been found in files, by their content: shared by all subclusters |
//! | `site_files` | the files of a revision together with those of `global` |
//! | `last_site` | the files that were judged last, which most changes begin with |
//! | `live_change` | what is judged when the live configuration changes |
//! | `whole_subcluster` | the same apart from pushes: new subclusters, changes by hand, `ecconfigd check` |
//! | `findings` | what the person is told of it |

mod examined_files;
mod findings;
mod last_site;
mod live_change;
mod site_files;
mod whole_subcluster;

use examined_files::ExaminedFiles;
pub use examined_files::MAX_EXAMINED_BYTES;
pub use findings::{Findings, MAX_FINDINGS};
use last_site::LastSite;
pub use last_site::MAX_SITE_BYTES;
pub(super) use live_change::LiveChange;
pub use whole_subcluster::{WholeReport, check_made, check_new};

use crate::settings::SettingsCache;

/// What the checks remember between changes.
#[derive(Default)]
pub(crate) struct CheckCaches {
    examined_files: ExaminedFiles,
    last_site: LastSite,
    pub(crate) settings: SettingsCache,
}
