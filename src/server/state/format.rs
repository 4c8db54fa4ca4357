//! Decides when the cluster's format is raised.

use ecconfigd_api::SelfReportedStatus;
use ecconfigd_base::message::Message;

/// What is known about one member, whether it votes or not.
#[derive(Clone, Debug)]
pub struct FormatSupport {
    /// The member's host name.
    pub name: String,
    /// What it has just reported; `None` if it has not responded.
    pub status: Option<SelfReportedStatus>,
}

/// The format to which a cluster with the format `current` can be raised now, if any.
///
/// An unreachable member may return with any version. An impaired one may need a downgrade, which a raise rules out.
pub fn next_format(current: u32, members: &[FormatSupport]) -> Option<u32> {
    let mut supported = Vec::new();
    for member in members {
        let healthy = member.status.as_ref().filter(|status| status.impairment.is_none())?;
        supported.push(healthy.newest_format);
    }
    supported.into_iter().min().filter(|common| *common > current)
}

/// The error for a change that needs a format which the cluster does not have yet.
pub fn format_rejection(required: u32, members: &[FormatSupport]) -> Message {
    let mut message = Message::new(format!("this change needs cluster format {required}"));
    for FormatSupport { name, status } in members {
        let obstacle = match status {
            None => format!("{name} is unreachable"),
            Some(status) if status.newest_format < required => {
                format!("{name} runs ecconfigd {} and must be upgraded", status.version)
            }
            Some(status) if status.impairment.is_some() => format!("{name} is unhealthy"),
            Some(_) => continue,
        };
        message = message.detail(obstacle);
    }
    message
        .note("nothing was changed; try again when all members are upgraded and healthy")
        .hint("to see their versions, run `ecconfigd members` on a server")
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::Impairment;

    use super::*;
    use crate::{Command, Effect, State, apply_command};

    fn supporting(format: u32) -> SelfReportedStatus {
        SelfReportedStatus {
            version: "1.0.0".into(),
            newest_format: format,
            ..SelfReportedStatus::default()
        }
    }

    /// A member that supports format 4, and a second one with this status.
    fn members(status: Option<SelfReportedStatus>) -> [FormatSupport; 2] {
        [
            FormatSupport { name: "m0".into(), status: Some(supporting(4)) },
            FormatSupport { name: "m1".into(), status },
        ]
    }

    #[test]
    fn format_rises_to_the_newest_that_all_members_support() {
        for (supported, expected) in [(1, None), (2, None), (3, Some(3)), (5, Some(4))] {
            assert_eq!(next_format(2, &members(Some(supporting(supported)))), expected);
        }
        assert_eq!(next_format(1, &[]), None);
    }

    #[test]
    fn one_member_holds_the_format_back_and_is_named() {
        let outdated = "m1 runs ecconfigd 1.0.0 and must be upgraded";
        let impairment = Some(Impairment::Stuck);
        for (status, reason) in [
            (None, "m1 is unreachable"),
            (Some(SelfReportedStatus { impairment, ..supporting(2) }), "m1 is unhealthy"),
            (Some(SelfReportedStatus { witness: true, ..supporting(1) }), outdated),
            (Some(SelfReportedStatus { read_replica: true, ..supporting(1) }), outdated),
        ] {
            let members = members(status);
            assert_eq!(next_format(1, &members), None, "{reason}");
            let text = format_rejection(2, &members).to_string();
            assert!(text.contains(reason) && !text.contains("m0"), "{text}");
        }
    }

    #[test]
    fn neither_a_late_entry_nor_a_new_log_lowers_the_format() {
        let raised = apply_command(&State::default(), 1, &Command::RaiseFormat { format: 2 }).0;
        let (state, _, effects) = apply_command(&raised, 2, &Command::RaiseFormat { format: 1 });
        assert_eq!(effects, [Effect::RecordFormat(2)]);
        assert_eq!(state.for_new_log().format(), 2);
    }
}
