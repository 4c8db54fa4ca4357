//! The rules and the requests that are drawn.

use ecconfigd_api::RolloutAction;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

/// `east` starts without a revision, and `west` and `north` do not exist at first.
pub const SUBCLUSTERS: [&str; 6] = ["global", "default", "test", "east", "west", "north"];
pub const RELAY: &str = "default/relay.txt";
pub const SETTINGS: &str = "ecconfigd.conf";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// Everything needs approval, except in `test`.
    ApproveAll,
    /// [`RELAY`] needs approval, except in `test`.
    ApproveRelay,
    /// Only another account may change [`RELAY`] and the settings.
    Writers,
}

impl Rules {
    pub fn text(self) -> &'static str {
        match self {
            Self::ApproveAll => r#"approval { } approval "test" { required = 0 }"#,
            Self::ApproveRelay => {
                r#"approval { paths = ( "*/relay.txt" ) } approval "test" { required = 0 }"#
            }
            Self::Writers => {
                r#"writers "*/relay.txt" { accounts = ( postmaster ) }
                   writers "global/ecconfigd.conf" { accounts = ( postmaster ) }"#
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub enum FileEdit {
    Write(&'static str),
    Remove(&'static str),
    /// Restores the files of the latest revision, except for a new note, to hide the earlier commits.
    Disguise,
}

/// A merge that ends a series of commits. It has the files of the latest revision.
#[derive(Clone, Copy, Debug)]
pub enum Merge {
    HeadFirst,
    HeadSecond,
}

/// Each `usize` selects one of the existing commits or revisions.
#[derive(Clone, Debug)]
pub enum Request {
    /// Pushes one commit per edit on top of `base`, by default the latest revision.
    Push {
        to: &'static str,
        branch: &'static str,
        base: Option<usize>,
        edits: Vec<FileEdit>,
        merge: Option<Merge>,
        now: bool,
    },
    /// Another administrator reads the proposal, and approves it later.
    Read(&'static str),
    /// That administrator approves the proposal, unless it shows a change to the rules.
    Approve(&'static str),
    Rollback {
        of: &'static str,
        revision: usize,
    },
    Overlay {
        from: &'static str,
        to: &'static str,
    },
    Copy {
        from: &'static str,
        to: &'static str,
    },
    Create(&'static str),
    Delete(&'static str),
    Undelete(&'static str),
    /// Acts on this subcluster's rollout, or else on the first one that accepts the action.
    Control(&'static str, RolloutAction),
    /// Reports that the subcluster's first node runs some commit, then holds that node.
    Hold {
        of: &'static str,
        reported: usize,
    },
    Unhold(&'static str),
    /// Lets the waves advance.
    Wait,
}

impl Request {
    pub const KINDS: [&str; 13] = [
        "approve", "control", "copy", "create", "delete", "hold", "overlay", "push", "read",
        "rollback", "undelete", "unhold", "wait",
    ];

    pub fn kind(&self) -> &'static str {
        let text = format!("{self:?}").to_lowercase();
        Self::KINDS.into_iter().find(|kind| text.starts_with(kind)).unwrap()
    }
}

pub fn rules() -> impl Strategy<Value = Rules> {
    use Rules::{ApproveAll, ApproveRelay, Writers};
    select(&[ApproveAll, ApproveAll, ApproveRelay, ApproveRelay, Writers][..])
}

pub fn request() -> impl Strategy<Value = Request> {
    use RolloutAction::{Abort, Pause, Promote, Resume, Retry};
    let from = |first: usize| select(&SUBCLUSTERS[first..]);
    let name = || from(0);
    let not_global = || from(1);
    let deletable = || from(2);
    let file = || select(&[RELAY, RELAY, "default/note.txt", SETTINGS][..]);
    let edit = prop_oneof![
        4 => file().prop_map(FileEdit::Write),
        1 => file().prop_map(FileEdit::Remove),
        2 => Just(FileEdit::Disguise),
    ];
    let push = (
        name(),
        select(&["boot", "boot", "boot", "proposals/change", "proposals/change", "running"][..]),
        option::weighted(0.25, 0..64_usize),
        vec(edit, 0..4),
        option::weighted(0.25, select(&[Merge::HeadFirst, Merge::HeadSecond][..])),
        prop::bool::weighted(0.2),
    );
    let action = select(&[Abort, Abort, Pause, Promote, Resume, Retry][..]);
    prop_oneof![
        16 => push.prop_map(|(to, branch, base, edits, merge, now)| {
            Request::Push { to, branch, base, edits, merge, now }
        }),
        // What `git pull` creates. The general case above rarely has a merge that no other rule rejects.
        4 => (name(), 0..64_usize).prop_map(|(to, base)| {
            let base = Some(base);
            let merge = Some(Merge::HeadSecond);
            Request::Push { to, branch: "boot", base, edits: Vec::new(), merge, now: false }
        }),
        2 => name().prop_map(Request::Read),
        8 => name().prop_map(Request::Approve),
        2 => (name(), 0..64_usize).prop_map(|(of, revision)| Request::Rollback { of, revision }),
        2 => (name(), name()).prop_map(|(from, to)| Request::Overlay { from, to }),
        3 => (not_global(), deletable()).prop_map(|(from, to)| Request::Copy { from, to }),
        1 => deletable().prop_map(Request::Create),
        2 => deletable().prop_map(Request::Delete),
        2 => deletable().prop_map(Request::Undelete),
        4 => (name(), action).prop_map(|(of, action)| Request::Control(of, action)),
        2 => (not_global(), 0..64_usize).prop_map(|(of, reported)| Request::Hold { of, reported }),
        1 => not_global().prop_map(Request::Unhold),
        1 => Just(Request::Wait),
    ]
}
