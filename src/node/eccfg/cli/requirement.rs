//! What each command needs in order to run.

use super::args::{EccfgCommand, PullOptions, PutOptions, SecretCommand, VerificationOptions};
use super::selection::SubclusterPair;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// Sets up or maintains a node. Holds the command as the user typed it.
    Node(&'static str),
    /// Belongs to the user even on a node.
    User,
    WorkingCopy,
    /// Reads committed files only, so a temporary checkout can stand in for the working copy.
    History,
    Server,
}

impl EccfgCommand {
    /// How to verify the server, if this command can trust a new one.
    pub fn verification(&self) -> Option<&VerificationOptions> {
        match self {
            Self::Bootstrap(options) => Some(&options.enrollment.verification),
            Self::Takeover(options) => Some(&options.enrollment.verification),
            Self::Join(options) => Some(&options.verification),
            Self::Login(options) => Some(&options.verification),
            Self::Trust(options) => Some(&options.verification),
            Self::Relocate(options) => Some(&options.verification),
            _ => None,
        }
    }

    pub fn requirement(&self) -> Requirement {
        use Requirement::{History, Node, Server, User, WorkingCopy};
        use SecretCommand::{DestroyKey, Keys, Recipient};
        match self {
            Self::Bootstrap(_) => Node("bootstrap"),
            Self::Takeover(_) => Node("takeover"),
            Self::Register(_) => Node("register"),
            Self::Join(_) => Node("join"),
            Self::Doctor { .. } => Node("doctor"),
            Self::Watch => Node("watch"),
            Self::Adopt { .. } => Node("adopt"),
            Self::Helper { .. } => Node("helper"),
            Self::Trust(_) => Node("trust"),
            Self::Relocate(_) => Node("relocate"),
            Self::StorePassword => Node("store-password"),
            Self::Pull(PullOptions { auto: true, .. }) => Node("pull --auto"),
            Self::Put(PutOptions { source, destination: None, .. })
                if source.as_os_str() == "running" =>
            {
                Node("put running")
            }
            Self::Login(_) | Self::Logout(_) | Self::Checkout(_) => User,
            Self::Log(_) | Self::Blame(_) | Self::Ls(_) | Self::Cat { .. } => History,
            // The server prepares their changes.
            Self::Undo(_)
            | Self::Rollback(_)
            | Self::CherryPick(_)
            | Self::Freeze(_)
            | Self::Unfreeze(_) => Server,
            Self::Subcluster(_) | Self::Changes(_) => Server,
            Self::Diff(options) if SubclusterPair::parse(options).is_some() => Server,
            Self::Secret(Recipient(_) | Keys { .. } | DestroyKey { .. }) => Server,
            Self::Secret(_)
            | Self::Pull(_)
            | Self::Delete { .. }
            | Self::Revert { .. }
            | Self::Restore(_)
            | Self::Mv { .. }
            | Self::Cp { .. }
            | Self::Add(_)
            | Self::Resolve(_)
            | Self::Status { .. }
            | Self::Info { .. }
            | Self::Diff { .. }
            | Self::Check(_)
            | Self::Eval(_)
            | Self::Files(_) => WorkingCopy,
            _ if self.submit_options().is_some() => WorkingCopy,
            _ => Server,
        }
    }
}
