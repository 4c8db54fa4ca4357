//! How a command can end without failing.

use ecconfigd_base::message::Message;

/// The end of a command that has done what it was asked to.
#[must_use]
pub enum Completion {
    Done,
    /// The change awaits approval, or its time.
    Proposed(CreatedProposal),
    /// The change is committed, but waits behind a stop.
    HeldBack,
}

impl Completion {
    /// Any other code than 0 tells scripts that the change is not live.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Proposed(_) => 11,
            Self::HeldBack => 12,
        }
    }
}

/// A proposal that a command has just created.
pub struct CreatedProposal {
    pub subcluster: String,
    pub name: String,
    /// The number of approvals given and required, if the server reported them in time.
    pub approvals: Option<(usize, usize)>,
    /// The server stores all options with the proposal but this one, which the approver has to repeat.
    pub force_invalid: Option<String>,
}

impl CreatedProposal {
    /// Tells the author what happens next.
    pub fn message(&self) -> Message {
        let Self { subcluster, name, approvals, force_invalid } = self;
        let count =
            approvals.map(|(given, required)| format!(" ({given} of {required} approvals)"));
        let count = count.unwrap_or_default();
        let reason = force_invalid.as_deref().and_then(|reason| shlex::try_quote(reason).ok());
        let option = reason.map(|reason| format!(" --force-invalid {reason}")).unwrap_or_default();
        Message::new(format!(
            "Created proposal {name} for {subcluster}{count}. It will not be deployed until it is \
             approved."
        ))
        .hint(format!("ask another administrator to run `eccfg approve {name}{option}`"))
        .hint(format!("to withdraw it, run `eccfg undo {name}`"))
    }
}
