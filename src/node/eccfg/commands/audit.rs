//! `eccfg audit`. `ecconfigd audit` has the same options and output.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use ecconfigd_api::{AuditAction, AuditPage, AuditQuery, MAX_AUDIT_PAGE};
use ecconfigd_base::print;
use ecconfigd_base::print::printable;
use serde::Serialize;

use crate::Error;
use crate::cli::time::TimeFilter;
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;

/// How many records are shown without `--count` and `--since`.
const DEFAULT_COUNT: usize = 100;

/// The filters, except for `--subcluster`, which is a global option of eccfg.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct AuditOptions {
    #[command(flatten)]
    time: TimeFilter,
    /// Show only what this account and its tokens did, or this Unix user on a server.
    #[arg(long, value_name = "NAME")]
    account: Option<String>,
    /// Show only this kind of action.
    #[arg(long, value_parser = PossibleValuesParser::new(AuditAction::names()).try_map(|name| name.parse::<AuditAction>()))]
    action: Option<AuditAction>,
    /// Show only the last N records [default: 100, or all with --since].
    #[arg(short = 'n', long, aliases = ["limit", "max-count"], value_name = "N")]
    count: Option<usize>,
}

impl AuditOptions {
    /// Prints the matching records, oldest first. `fetch` requests one page from a server.
    ///
    /// # Errors
    /// The first error of `fetch`, or if a filter cannot match.
    pub fn show<E: From<Error>>(
        &self,
        subcluster: Option<String>,
        printer: &mut Printer,
        mut fetch: impl FnMut(AuditQuery) -> Result<AuditPage, E>,
    ) -> Result<(), E> {
        self.time.ensure_possible()?;
        let wanted = self.count.unwrap_or(if self.time.since.is_some() {
            usize::MAX
        } else {
            DEFAULT_COUNT
        });

        // The pages go backward in time, but each one is oldest first.
        let mut all = AuditPage::default();
        while all.records.len() < wanted {
            let count = (wanted - all.records.len()).min(MAX_AUDIT_PAGE);
            let page = fetch(AuditQuery {
                since: self.time.since,
                until: self.time.until,
                account: self.account.clone(),
                subcluster: subcluster.clone(),
                action: self.action,
                before: all.records.last().map(|oldest| oldest.serial),
                count,
            })?;
            let is_last = page.records.len() < count;
            all.records.extend(page.records.into_iter().rev());
            all.warnings.extend(page.warnings);
            if is_last {
                break;
            }
        }
        all.records.reverse();
        // With a damaged or outdated log, the warnings below are the better explanation.
        if all.records.is_empty() && all.warnings.is_empty() {
            ensure_recorded(self.account.as_deref(), subcluster.as_deref(), fetch)?;
        }
        let is_truncated = self.count.is_none() && all.records.len() == wanted;
        Ok(printer.report(Output::new(false), AuditReport { all, is_truncated })?)
    }
}

struct AuditReport {
    all: AuditPage,
    /// Whether the default limit may have hidden older records.
    is_truncated: bool,
}

impl CommandReport for AuditReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.all.records)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let all = &self.all;
        if all.records.is_empty() {
            print::stderr_line("No records match.");
        } else {
            for record in &all.records {
                output.print(printable(record.to_string().as_bytes()));
            }
        }
        Ok(())
    }

    fn conclude(self) -> Result<(), Error> {
        let mut all = self.all;
        if self.is_truncated {
            let wanted = all.records.len();
            print::stderr_line(format_args!(
                "These are the last {wanted} records. For more, add `--since TIME` or `--count N`."
            ));
        }
        all.warnings.dedup();
        for warning in &all.warnings {
            print::warning(printable(warning.as_bytes()).to_string());
        }
        Ok(())
    }
}

/// Fails for a name that is in no record at all, so that a typo does not pass for a clean report. The current accounts
/// and subclusters cannot decide that, because the log also covers deleted ones.
fn ensure_recorded<E: From<Error>>(
    account: Option<&str>,
    subcluster: Option<&str>,
    mut fetch: impl FnMut(AuditQuery) -> Result<AuditPage, E>,
) -> Result<(), E> {
    let any = AuditQuery { count: 1, ..AuditQuery::default() };
    if let Some(name) = account
        && fetch(AuditQuery { account: Some(name.to_owned()), ..any.clone() })?.records.is_empty()
    {
        let message = format!("the audit log has no action by an account named {name:?}");
        return Err(
            Error::refused(message, ["to list the accounts, run `eccfg account list`"]).into()
        );
    }
    if let Some(name) = subcluster
        && fetch(AuditQuery { subcluster: Some(name.to_owned()), ..any })?.records.is_empty()
    {
        let message = format!("the audit log has no record about a subcluster named {name:?}");
        let hint = "to list the subclusters, run `eccfg subcluster clusters`";
        return Err(Error::refused(message, [hint]).into());
    }
    Ok(())
}

pub fn run(session: &Session, options: &AuditOptions, printer: &mut Printer) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    options.show(session.options.subcluster.clone(), printer, |query| Ok(remote.get(&query.url())?))
}
