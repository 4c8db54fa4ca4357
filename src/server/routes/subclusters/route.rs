//! The URLs below `/subclusters`.

use ecconfigd_control::Error;

use super::status_query::StatusQuery;

#[derive(Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub(crate) enum SubclustersRoute {
    /// `/subclusters?name=NAME&name=…`: the status of the named subclusters (default: all).
    Status(Box<StatusQuery>),
    /// `/subclusters/NAME…`: a resource of one subcluster.
    One(String, SubclusterResource),
}

#[derive(Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(strum::IntoStaticStr, strum::VariantNames))]
pub(crate) enum SubclusterResource {
    /// `/subclusters/NAME`
    Status,
    /// `/subclusters/NAME/without-templates`
    WithoutTemplates,
    /// `/subclusters/NAME/empty`
    Empty,
    /// `/subclusters/NAME/undelete`
    Undelete,
    /// `/subclusters/NAME/copy`
    Copy,
    /// `/subclusters/NAME/commits`
    Commits,
    /// `/subclusters/NAME/selection`
    Selection,
    /// `/subclusters/NAME/conflict`
    Conflict,
    /// `/subclusters/NAME/access`
    Access,
    /// `/subclusters/NAME/eval`
    Eval,
    /// `/subclusters/NAME/files`
    Files,
    /// `/subclusters/NAME/leader`
    Leader,
    /// `/subclusters/NAME/followers`
    Followers,
    /// `/subclusters/NAME/rollout`
    Rollout,
    /// `/subclusters/NAME/rollout/history`
    RolloutHistory,
    /// `/subclusters/NAME/rollout/traffic`
    RolloutTraffic,
    /// `/subclusters/NAME/proposals`
    Proposals,
    /// `/subclusters/NAME/proposals/PROPOSAL`
    Proposal(String),
    /// `/subclusters/NAME/scheduled`
    Scheduled,
    /// `/subclusters/NAME/override`
    Override,
    /// `/subclusters/NAME/secret-keys`
    SecretKeys,
    /// `/subclusters/NAME/secret-keys/RECIPIENT`
    SecretKey(String),
    /// `/subclusters/NAME/recipient`
    Recipient,
    /// `/subclusters/NAME/secrets`
    Secrets,
    /// `/subclusters/NAME/secrets/compare`
    SecretComparison,
}

impl SubclustersRoute {
    /// Parses the decoded path after `/subclusters`, and the raw query.
    ///
    /// # Errors
    /// [`Error::NoRoute`] if the URL is unknown, and the errors of [`StatusQuery::parse`].
    pub(crate) fn parse(below: &str, query: Option<&str>) -> Result<Self, Error> {
        let Some(below) = below.strip_prefix('/') else {
            return match below {
                "" => StatusQuery::parse(query).map(|query| Self::Status(query.into())),
                _ => Err(Error::NoRoute),
            };
        };
        let (name, resource) = match below.split_once('/') {
            None => (below, SubclusterResource::Status),
            Some((name, resource)) => {
                (name, SubclusterResource::parse(resource).ok_or(Error::NoRoute)?)
            }
        };
        match name {
            "" => Err(Error::NoRoute),
            _ => Ok(Self::One(name.to_owned(), resource)),
        }
    }
}

impl SubclusterResource {
    fn parse(word: &str) -> Option<Self> {
        match word {
            "without-templates" => Some(Self::WithoutTemplates),
            "empty" => Some(Self::Empty),
            "undelete" => Some(Self::Undelete),
            "copy" => Some(Self::Copy),
            "commits" => Some(Self::Commits),
            "selection" => Some(Self::Selection),
            "conflict" => Some(Self::Conflict),
            "access" => Some(Self::Access),
            "eval" => Some(Self::Eval),
            "files" => Some(Self::Files),
            "leader" => Some(Self::Leader),
            "followers" => Some(Self::Followers),
            "rollout" => Some(Self::Rollout),
            "rollout/history" => Some(Self::RolloutHistory),
            "rollout/traffic" => Some(Self::RolloutTraffic),
            "override" => Some(Self::Override),
            "proposals" => Some(Self::Proposals),
            "scheduled" => Some(Self::Scheduled),
            "secret-keys" => Some(Self::SecretKeys),
            "recipient" => Some(Self::Recipient),
            "secrets" => Some(Self::Secrets),
            "secrets/compare" => Some(Self::SecretComparison),
            _ => match word.split_once('/')? {
                ("proposals", name) => Some(Self::Proposal(name.to_owned())),
                ("secret-keys", recipient) => Some(Self::SecretKey(recipient.to_owned())),
                _ => None,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_subclusters_can_be_named() {
        let names = |query| match SubclustersRoute::parse("", query).unwrap() {
            SubclustersRoute::Status(query) => query.names,
            SubclustersRoute::One(..) => panic!("not a list"),
        };
        assert_eq!(names(None), [""; 0]);
        assert_eq!(names(Some("name=west&x=y&name=%65ast&name=west")), ["east", "west"]);
    }

    #[test]
    fn only_known_urls_are_parsed() {
        let one = |below: &str| SubclustersRoute::parse(below, None).map_err(|_| ());
        assert_eq!(
            one("/west"),
            Ok(SubclustersRoute::One("west".into(), SubclusterResource::Status))
        );
        for (word, resource) in [
            ("undelete", SubclusterResource::Undelete),
            ("copy", SubclusterResource::Copy),
            ("conflict", SubclusterResource::Conflict),
            ("leader", SubclusterResource::Leader),
            ("followers", SubclusterResource::Followers),
            ("rollout", SubclusterResource::Rollout),
            ("rollout/history", SubclusterResource::RolloutHistory),
            ("rollout/traffic", SubclusterResource::RolloutTraffic),
            ("override", SubclusterResource::Override),
        ] {
            assert_eq!(
                one(&format!("/west/{word}")),
                Ok(SubclustersRoute::One("west".into(), resource))
            );
        }
        for below in ["/", "//copy", "/west/", "/west/copy/", "/west/other", "/west/copy/x", "x"] {
            assert_eq!(one(below), Err(()), "{below}");
        }
    }
}
