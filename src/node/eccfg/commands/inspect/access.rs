//! `eccfg access explain`: shows whether an account may change a file, and which rules decide.

use ecconfigd_api::{AccessExplanation, AccessVerdict, DecidingRule};
use ecconfigd_client::percent_encode;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::counted;
use serde::Serialize;

use crate::Error;
use crate::cli::args::ExplainOptions;
use crate::cli::paths::resolve;
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

pub fn explain(session: &Session, options: &ExplainOptions) -> Result<AccessExplanation, Error> {
    let (subcluster, path) = locate(session, options)?;
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let explanation: AccessExplanation = remote.get(&format!(
        "/subclusters/{}/access?account={}&path={}",
        percent_encode(&subcluster),
        percent_encode(&options.account),
        percent_encode(&path),
    ))?;
    if explanation.role.is_none() {
        return Err(Error::refused(
            format!("account {:?} does not exist", options.account),
            ["to list the accounts, run `eccfg account list`"],
        ));
    }
    explanation.settings_problem.iter().for_each(|problem| session.output.warn(problem));
    Ok(explanation)
}

impl CommandReport for AccessExplanation {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        output.print(text(self));
        Ok(())
    }
}

/// The subcluster that contains the file, and the path in its repository.
fn locate(session: &Session, options: &ExplainOptions) -> Result<(String, String), Error> {
    let is_elsewhere = options.subcluster.is_some()
        || session.user.as_ref().is_some_and(|user| user.checkout.is_none());
    let path = if is_elsewhere && options.path.is_relative() {
        options.path.to_string_lossy().into_owned()
    } else {
        String::from_utf8_lossy(&resolve(&session.working_copy()?, &options.path)?).into()
    };
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    match parts[..] {
        [] | [GLOBAL] => Err(Error::usage("expected the path of a file", [])),
        [GLOBAL, ref rest @ ..] => Ok((GLOBAL.to_owned(), rest.join("/"))),
        _ => Ok((session.subcluster_or_own(options.subcluster.as_deref())?, parts.join("/"))),
    }
}

fn text(explanation: &AccessExplanation) -> String {
    let AccessExplanation { account, subcluster, path, approvals, .. } = explanation;
    let file = format!("{path} in subcluster {subcluster}");
    let approvals = counted(*approvals, "approval");
    let verdict = match explanation.verdict {
        AccessVerdict::Allowed => format!("allowed: {account} may change {file}"),
        AccessVerdict::NeedsApproval => {
            format!("needs approval: {account} may propose changes to {file}")
        }
        AccessVerdict::Denied => format!("denied: {account} may not change {file}"),
        AccessVerdict::Unknown => format!("unknown: upgrade eccfg to see the verdict for {file}"),
    };
    let writers = explanation.writers.as_ref().map_or("no rule applies".to_owned(), |rule| {
        let named = rule.subcluster.as_ref().map(|name| format!("subcluster = \"{name}\"  "));
        let named = named.unwrap_or_default();
        let accounts = rule.accounts.join(" ");
        let stanza = format!("writers \"{}\" {{ {named}accounts = ( {accounts} ) }}", rule.pattern);
        let listed = if rule.accounts.contains(account) { "listed" } else { "not listed" };
        format!("{listed}{}", source(rule, &stanza))
    });
    let approval = explanation.approval.as_ref().map_or("not required".to_owned(), |rule| {
        let name = rule.subcluster.as_ref().map(|name| format!(" \"{name}\"")).unwrap_or_default();
        let stanza = format!("approval{name}, which protects \"{}\"", rule.pattern);
        format!("{approvals} required{}", source(rule, &stanza))
    });
    let role = explanation.role.as_deref().unwrap_or_default();
    let reason = explanation.reason.iter().flat_map(|reason| ["\n  ", reason]).collect::<String>();
    format!("{verdict}{reason}\nRole:       {role}\nWriters:    {writers}\nApproval:   {approval}")
}

fn source(rule: &DecidingRule, stanza: &str) -> String {
    format!("\n  {}:{}: {stanza}", rule.file, rule.line)
}
