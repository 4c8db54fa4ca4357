//! `ecconfigd check NAME`.

use std::process::ExitCode;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_changes::SubclusterReport;
use ecconfigd_eccfg::Printer;
use ecconfigd_repository::{Error, SubclusterName};
use ecconfigd_validation::{ReportFormat, TextStyle};

use crate::daemon::failure::Failure;
use crate::daemon::start::system_limits;

/// Validates all live files of a subcluster as if they were new. The exit code is 1 if there are errors.
pub(crate) fn check(
    layout: &Layout,
    name: &str,
    format: ReportFormat,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    system_limits::set_umask();
    let dir = layout.repositories();
    let missing = || Failure::usage(format!("subcluster {name:?} does not exist"));
    let known = SubclusterName::new(name).ok_or_else(missing)?;
    let checked = SubclusterReport::of(&dir, &known).map_err(|error| match error {
        Error::NoSubcluster(_) => missing(),
        error => Failure::repositories(&dir, error),
    })?;
    if let Some(problem) = &checked.settings_problem {
        print::error(problem.to_string());
    }
    let is_clean = checked.report.diagnostics.is_empty() && checked.settings_problem.is_none();
    if is_clean && format == ReportFormat::Human {
        print::line(format_args!("No problems found in subcluster {name}."));
        return Ok(ExitCode::SUCCESS);
    }
    let content = |path: &str| checked.content(path);
    let text = format.show(&checked.report, &content, TextStyle::default());
    match format {
        ReportFormat::Json => printer.print_rendered_json(&text),
        _ => print::text(&text),
    }
    Ok(if checked.report.has_errors() || checked.settings_problem.is_some() {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    })
}
