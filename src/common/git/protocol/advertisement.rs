//! The initial advertisement: the server's capabilities and, before protocol v2, its refs.

use super::{AGENT, Id, pkt};

/// The two services of git's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// `git-upload-pack`: clone and fetch.
    UploadPack,
    /// `git-receive-pack`: push.
    ReceivePack,
}

impl Service {
    /// The name in URLs and content types.
    pub const fn name(self) -> &'static str {
        match self {
            Self::UploadPack => "git-upload-pack",
            Self::ReceivePack => "git-receive-pack",
        }
    }

    /// The service with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::UploadPack, Self::ReceivePack].into_iter().find(|service| service.name() == name)
    }

    const fn capabilities(self) -> &'static str {
        match self {
            Self::UploadPack => {
                "multi_ack thin-pack side-band side-band-64k ofs-delta shallow deepen-since \
                 deepen-not deepen-relative no-progress include-tag multi_ack_detailed \
                 allow-tip-sha1-in-want allow-reachable-sha1-in-want no-done"
            }
            Self::ReceivePack => {
                "report-status report-status-v2 delete-refs side-band-64k quiet atomic ofs-delta \
                 push-options"
            }
        }
    }
}

/// An advertised ref.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advertised<'a> {
    /// The full name, such as `refs/heads/boot`.
    pub name: &'a str,
    /// The object that the ref points to.
    pub target: Id,
    /// The peeled target, if the ref points to an annotated tag.
    pub peeled: Option<Id>,
}

/// The body of `info/refs?service=…` in protocol v0 and v1. `head` is the branch that `HEAD` points to. As in git,
/// `HEAD` is advertised only for fetches.
pub fn advertise<'a>(
    service: Service,
    version: Version,
    head: &str,
    refs: impl Iterator<Item = Advertised<'a>> + Clone,
) -> Vec<u8> {
    let mut out = Vec::new();
    pkt::line(&mut out, format_args!("# service={}", service.name()));
    pkt::flush(&mut out);
    if version == Version::V1 {
        pkt::line(&mut out, "version 1");
    }
    let fetching = service == Service::UploadPack;
    let head_value = refs.clone().find(|reference| fetching && reference.name == head);
    let mut capabilities = service.capabilities().to_owned();
    if head_value.is_some() {
        capabilities += &format!(" symref=HEAD:{head}");
    }
    capabilities += &format!(" object-format=sha1 agent={AGENT}");

    let head_line = head_value.map(|value| Advertised { name: "HEAD", ..value });
    // The capabilities go on the first line, which is a placeholder if there are no refs.
    let mut capabilities = Some(capabilities);
    for reference in head_line.into_iter().chain(refs) {
        ref_line(&mut out, reference.target, reference.name, capabilities.take());
        if fetching && let Some(peeled) = reference.peeled {
            ref_line(&mut out, peeled, &format!("{}^{{}}", reference.name), None);
        }
    }
    if capabilities.is_some() {
        ref_line(&mut out, Id::ZERO, "capabilities^{}", capabilities);
    }
    pkt::flush(&mut out);
    out
}

fn ref_line(out: &mut Vec<u8>, id: Id, name: &str, capabilities: Option<String>) {
    match capabilities {
        Some(capabilities) => pkt::line(out, format_args!("{id} {name}\0{capabilities}")),
        None => pkt::line(out, format_args!("{id} {name}")),
    }
}

/// The body of `info/refs?service=git-upload-pack` in protocol v2, which lists capabilities but no refs.
pub fn advertise_v2() -> Vec<u8> {
    let mut out = Vec::new();
    pkt::line(&mut out, "version 2");
    pkt::line(&mut out, format_args!("agent={AGENT}"));
    pkt::line(&mut out, "ls-refs=unborn");
    pkt::line(&mut out, "fetch=shallow wait-for-done");
    pkt::line(&mut out, "object-format=sha1");
    pkt::flush(&mut out);
    out
}

/// The protocol version that a client requests in the `Git-Protocol` header (`gitprotocol-http(5)`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// The original protocol.
    #[default]
    V0,
    /// The original protocol, with an additional `version 1` line.
    V1,
    /// The command-based protocol, which has no initial ref advertisement.
    V2,
}

impl Version {
    /// Parses the header's colon-separated parameters. The highest known version wins
    /// (`determine_protocol_version_server` in git's protocol.c).
    pub fn from_header(value: &[u8]) -> Self {
        value
            .split(|&byte| byte == b':')
            .filter_map(|pair| match pair {
                b"version=1" => Some(Self::V1),
                b"version=2" => Some(Self::V2),
                _ => None,
            })
            .max()
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> String {
        String::from_utf8_lossy(bytes).into_owned()
    }

    #[test]
    fn empty_repository_advertises_capabilities() {
        let body = advertise(Service::ReceivePack, Version::V0, "refs/heads/boot", [].into_iter());
        assert!(text(&body).contains(&format!("{} capabilities^{{}}\0report-status", Id::ZERO)));
    }

    #[test]
    fn fetch_advertisement_includes_head_and_peeled_tags() {
        let commit = Id::from_bytes([1; 20]);
        let tag = Id::from_bytes([2; 20]);
        let refs = [
            Advertised { name: "refs/heads/boot", target: commit, peeled: None },
            Advertised { name: "refs/tags/v1", target: tag, peeled: Some(commit) },
        ];
        let body = advertise(Service::UploadPack, Version::V1, "refs/heads/boot", refs.into_iter());
        let body = text(&body);
        assert!(body.starts_with("001e# service=git-upload-pack\n0000000eversion 1\n"));
        assert!(body.contains(&format!("{commit} HEAD\0")));
        assert!(body.contains("symref=HEAD:refs/heads/boot"));
        assert!(body.contains(&format!("{commit} refs/tags/v1^{{}}\n")));
    }

    #[test]
    fn highest_known_version_wins() {
        for (header, version) in [
            ("", Version::V0),
            ("version=1", Version::V1),
            ("version=2", Version::V2),
            ("version=1:version=2", Version::V2),
            ("version=3", Version::V0),
            ("object-format=sha1:version=2", Version::V2),
        ] {
            assert_eq!(Version::from_header(header.as_bytes()), version, "{header}");
        }
    }
}
