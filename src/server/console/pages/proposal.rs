//! One proposal or scheduled change: what it would do, and the buttons to approve, reject or cancel it.

use ecconfigd_api::{ApprovalRequest, ErrorCode, PatchWarning, Problem, ProposalStatus};
use ecconfigd_base::message::Message;
use ecconfigd_control::Error;
use ecconfigd_control::approval::{self, ProposalDetails};
use ecconfigd_control::secrets;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_fleet::change_state::{ChangeFacts, change_wait};
use ecconfigd_git::diff::PatchNoteCode;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use ecconfigd_policy::access::Action;
use ecconfigd_validation::counted;
use hyper::Response;

use super::changes::{badge, due};
use super::preview;
use crate::html::{
    ButtonRow, ButtonStyle, Card, DiffView, FactList, FieldKind, HtmlForm, Notice, Page, Paragraph,
    Phrase, Preformatted, Tone, see_other,
};
use crate::pages::rollouts::choice;
use crate::parameters::url;
use crate::visit::Visit;

/// The URL of a proposal's page.
pub(super) fn url_of(subcluster: &str, name: &str) -> String {
    url("proposal", &[("s", &subcluster), ("name", &name)])
}

/// The URL of the page that asks whether to reject a proposal, or to cancel a scheduled change.
pub(super) fn discard_url(status: &ProposalStatus) -> String {
    format!("{}&confirm=discard", url_of(&status.subcluster, &status.name))
}

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let app = &visit.app;
    let caller = &visit.visitor.caller;
    let subcluster = visit.parameters.get("s");
    let name = visit.parameters.get("name");
    app.authorize(caller.actor(), Action::ReadFiles(subcluster))?;
    let details = approval::details(app, caller, subcluster, name)?;
    let ProposalDetails { status, findings, effective, .. } = &details;

    let mut page = Page::new(mask(&status.message).lines().next().unwrap_or(&status.name));
    page.badge = change_wait(ChangeFacts::Uncommitted(status))
        .map(|wait| badge(wait.state))
        .unwrap_or_default();
    page.breadcrumbs = vec![status.target().into(), (&status.name).into()];
    page.subtitle = subtitle(status);

    let is_confirming = visit.parameters.get("confirm") == "discard" && may_discard(visit, status);
    if is_confirming {
        page.add(confirmation(visit, status));
    }
    add_state(visit, &mut page, status);
    if let Some((_, body)) = mask(&status.message).split_once('\n') {
        page.section("Description", Preformatted { text: body.trim().into() });
    }
    preview::add_diagnostics(&mut page, &findings.diagnostics, &findings.remarks);
    preview::add_effective(&mut page, effective, None);
    page.add(DiffView::new(&status.subcluster, &details.diff));
    // The buttons come last, so that they cannot be reached without passing the diff and the warnings.
    preview::add_patch_warnings(&mut page, &status.warnings);
    let card = Card::new("Review").with(facts_of(status));
    page.add(if is_confirming || is_cancelled(status) {
        card
    } else {
        with_decision(card, visit, &details)
    });
    Ok(page)
}

fn subtitle(status: &ProposalStatus) -> Phrase {
    let mut facts = vec![
        status.target().into(),
        status.proposed_by.join(", ").into(),
        counted(status.files, "file").into(),
    ];
    if status.required > 0 {
        facts.push(format!("{} approvals", approvals(status)).into());
    }
    Phrase::join(" · ", facts)
}

/// Such as `1 of 2`.
fn approvals(status: &ProposalStatus) -> String {
    format!("{} of {}", status.approved_by.len(), status.required)
}

fn is_cancelled(status: &ProposalStatus) -> bool {
    status.cancellation().is_some()
}

/// Whether the visitor may reject the proposal, or cancel the scheduled change.
pub(super) fn may_discard(visit: &Visit, status: &ProposalStatus) -> bool {
    let may = |action| visit.visitor.caller.may(&visit.app, action);
    !is_cancelled(status)
        && may(Action::ReviewProposal)
        && may(Action::Push(&status.subcluster))
        && (status.global_commit.is_none() || may(Action::Push(GLOBAL)))
}

fn add_state(visit: &Visit, page: &mut Page, status: &ProposalStatus) {
    if let Some(end) = status.cancellation() {
        let text = format!("This change will not be deployed: {}", mask(&end.reason));
        page.add(Notice::new(Tone::Neutral, text));
    } else if let Some(problem) = &status.problem {
        page.add(Notice::new(Tone::Bad, problem.clone()));
    } else if let Some(forecast) = status.schedule.as_ref().and(status.rollout.as_deref()) {
        page.add(choice::notice(forecast));
    } else if status.approved_by.contains(&visit.visitor.caller.account().name) {
        page.add(Notice::new(Tone::Good, "You have approved this change."));
    }
}

fn facts_of(status: &ProposalStatus) -> FactList {
    let typed = |text: Option<String>| text.map(Phrase::typed).unwrap_or_default();
    let lapsed =
        status.lapsed.iter().map(|approval| format!("{} ({})", approval.account, approval.reason));
    let schedule = status.schedule.as_ref();
    let time = schedule.map(|schedule| Phrase::time(schedule.at) + ", " + due(schedule.at));
    FactList::new([
        ("Proposed by", status.proposed_by.join(", ").into()),
        (
            "Approvals",
            if status.required > 0 { approvals(status) } else { "not required".into() }.into(),
        ),
        ("Approved by", status.approved_by.join(", ").into()),
        ("Lapsed approvals", Vec::from_iter(lapsed).join(", ").into()),
        ("Scheduled for", time.unwrap_or_default()),
        ("Rollout options", status.options.join(", ").into()),
        ("Commit", Phrase::typed(status.commit)),
        ("Commit in global", typed(status.global_commit.map(|commit| commit.to_string()))),
        ("Digest", typed(status.digest.clone())),
    ])
}

/// Adds the buttons, or the reason why the visitor cannot approve.
fn with_decision(mut card: Card, visit: &Visit, details: &ProposalDetails) -> Card {
    let status = &details.status;
    if awaits_approval_by(status, &visit.visitor.caller.account().name) {
        card = match obstacle(visit, details) {
            Some(reason) => card.with(Notice::new(Tone::Neutral, reason.text())),
            None => with_approval_form(card, visit, status),
        };
    }

    let mut buttons = Vec::new();
    if may_discard(visit, status) {
        let label = if status.schedule.is_some() { "Cancel change" } else { "Reject" };
        buttons.push(Phrase::button(ButtonStyle::Risky, label, discard_url(status)));
    }
    card.with(ButtonRow { buttons })
}

fn missing_approvals(status: &ProposalStatus) -> usize {
    status.required.saturating_sub(status.approved_by.len())
}

fn next_approval_commits(status: &ProposalStatus) -> bool {
    missing_approvals(status) <= 1 && status.schedule.is_none()
}

/// Whether an approval by this account would advance the change.
fn awaits_approval_by(status: &ProposalStatus, account: &str) -> bool {
    let is_scheduled = status.schedule.is_some();
    if status.problem.is_some() && !is_scheduled {
        return false;
    }
    if missing_approvals(status) == 0 {
        // A scheduled change only waits for its time, but a proposal still has to be committed.
        return !is_scheduled;
    }
    !status.approved_by.iter().any(|approver| approver == account)
}

/// Why the visitor cannot approve the change here.
fn obstacle(visit: &Visit, details: &ProposalDetails) -> Option<Message> {
    let status = &details.status;
    if !visit.visitor.caller.may(&visit.app, Action::ReviewProposal) {
        return Some("Only administrators can approve or reject a change.".into());
    }
    let invalid = (details.findings.has_errors && next_approval_commits(status)).then(|| {
        Message::new("this change cannot be committed, because validation found errors")
            .hint("ask its author to fix them and propose the change again")
    });
    details
        .rejection
        .clone()
        .or(invalid)
        .or_else(|| hidden_content(&status.subcluster, &status.name, &status.warnings))
}

fn with_approval_form(card: Card, visit: &Visit, status: &ProposalStatus) -> Card {
    let missing = missing_approvals(status);
    let effect = if missing > 1 {
        format!("It then needs {}.", counted(missing - 1, "more approval"))
    } else if status.schedule.is_some() {
        "It is then deployed at its time.".to_owned()
    } else if status.rollout.is_some() {
        "It is then committed.".to_owned()
    } else {
        "It then goes to all nodes at once.".to_owned()
    };

    let mut form = form(visit, status);
    let mut label = "Approve";
    if next_approval_commits(status) {
        form = choice::add(form, status.rollout.as_deref());
        label = "Approve and commit";
    }
    let text = format!("You approve exactly the diff above. {effect}");
    card.with(Paragraph::of(text)).with(form.button(ButtonStyle::Primary, "approve", label))
}

fn confirmation(visit: &Visit, status: &ProposalStatus) -> Card {
    let (question, label) = match status.schedule {
        Some(_) => ("Cancel this scheduled change?", "Cancel change"),
        None => ("Reject this proposal?", "Reject proposal"),
    };
    let form =
        form(visit, status).field(FieldKind::Text, "reason", "Reason (optional)", "").growing();
    let buttons = vec![
        Phrase::of(form.button(ButtonStyle::Destructive, "reject", label)),
        Phrase::button(ButtonStyle::Plain, "Keep it", url_of(&status.subcluster, &status.name)),
    ];
    let text = "The change below will not be deployed, and its approvals are discarded. This \
                cannot be undone.";
    let card = Card::new(question).toned(Tone::Bad).with(Paragraph::of(text));
    card.with(ButtonRow { buttons })
}

fn form(visit: &Visit, status: &ProposalStatus) -> HtmlForm {
    HtmlForm::post("proposal", &visit.visitor.token)
        .hidden("s", &status.subcluster)
        .hidden("name", &status.name)
        .hidden("commit", status.commit)
        .hidden("digest", status.digest.as_deref().unwrap_or_default())
}

/// Why a patch with these warnings cannot be approved in the console.
fn hidden_content(subcluster: &str, name: &str, warnings: &[PatchWarning]) -> Option<Message> {
    let is_harmless = |warning: &PatchWarning| {
        warning.code.parse().is_ok_and(PatchNoteCode::allows_console_approval)
    };
    let is_blocked = !warnings.iter().all(is_harmless);
    is_blocked.then(|| {
        Message::new(
            "this change cannot be approved here, because the console masks or omits part of it",
        )
        .hint(format!("to review and approve it, run `eccfg approve {subcluster}/{name}`"))
    })
}

pub(super) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    let Visit { app, parameters, .. } = visit;
    let administrator = Administrator::check(app, &visit.visitor.caller)?;
    let subcluster = parameters.get("s");
    let name = parameters.get("name");
    let review = approval::review(app, subcluster, name)?;

    // The proposal may have been replaced since the page was shown, and the decision is only about what was shown.
    let commit = Id::from_hex(parameters.get("commit").as_bytes()).ok_or(Error::BadUrl)?;
    let digest = parameters.get("digest");
    if review.facts.commits[0] != commit || review.facts.digest.to_string() != digest {
        let message = Message::new(format!("proposal {name} has changed since you opened it"))
            .note("nothing was changed")
            .hint("go back, reload the page and review it again");
        return Err(Problem::new(ErrorCode::Stale, message).into());
    }
    match parameters.get("do") {
        "reject" => {
            approval::reject(&administrator, subcluster, name, parameters.get("reason"))?;
            Ok(see_other(&url_of(subcluster, name)))
        }
        "approve" => {
            // The page omits the button in this case, but a form can be submitted without the page.
            let patch = secrets::compared_patch(app, &visit.visitor.caller, &review, true)?;
            if let Some(reason) = hidden_content(subcluster, name, &PatchWarning::all_of(&patch)) {
                return Err(Error::BadRequest(reason));
            }
            let request = ApprovalRequest {
                commit,
                digest: Some(digest.to_owned()),
                options: choice::push_options(visit),
                dry_run: false,
            };
            let status = approval::approve_now(&administrator, subcluster, name, &request)?;
            Ok(see_other(&match status.revision {
                Some(revision) => url("revision", &[("s", &status.subcluster), ("r", &revision)]),
                None => url_of(subcluster, name),
            }))
        }
        _ => Err(Error::BadRequest("unknown proposal command".into())),
    }
}
