//! Checks the configuration where it is written: in the working copy of a node, in a git clone, or in a file
//! by itself.
//!
//! | file | what it does |
//! |---|---|
//! | `files` | the files before and after a change, with where their content is |
//! | `working_copy`, `clone` | find out which files these are |
//! | `examinations` | examines their content, several at once |
//! | `comparison` | judges the change |
//! | `changed_options` | finds out quickly whether a change can need a restart of the mail server |
//! | `single_file` | judges a file that is elsewhere |

mod changed_options;
mod clone;
mod comparison;
mod examinations;
mod files;
mod single_file;
mod working_copy;

pub use changed_options::may_need_restart;
pub use clone::GitClone;
pub use comparison::Comparison;
use comparison::GLOBAL_PREFIX;
use ecconfigd_momentum::config::Code;
use ecconfigd_validation::Report;
pub use files::Part;
pub use single_file::judge_file;

/// The report without includes that lead nowhere, because not all files are known.
fn without_includes(mut report: Report) -> Report {
    report.diagnostics.retain(|found| found.diagnostic.code != Code::MissingInclude);
    report
}
