//! The protocol v2 `ls-refs` command.

use super::limits::MAX_REF_PREFIXES;
use super::{Advertised, Error, pkt};

/// The arguments of an `ls-refs` request.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LsRefs {
    peel: bool,
    symrefs: bool,
    unborn: bool,
    prefixes: Vec<Vec<u8>>,
    has_too_many_prefixes: bool,
}

impl LsRefs {
    pub(super) fn parse_argument(&mut self, line: &[u8]) -> Result<(), Error> {
        match line {
            b"peel" => self.peel = true,
            b"symrefs" => self.symrefs = true,
            b"unborn" => self.unborn = true,
            _ => {
                let prefix =
                    line.strip_prefix(b"ref-prefix ").ok_or_else(|| Error::unexpected(line))?;
                if self.prefixes.len() == MAX_REF_PREFIXES {
                    self.has_too_many_prefixes = true;
                    self.prefixes.clear();
                } else if !self.has_too_many_prefixes {
                    self.prefixes.push(prefix.to_owned());
                }
            }
        }
        Ok(())
    }

    /// Encodes the response: `HEAD`, which points to the branch `head`, followed by the matching refs.
    pub fn response<'a>(
        &self,
        head: &str,
        refs: impl Iterator<Item = Advertised<'a>> + Clone,
    ) -> Vec<u8> {
        let mut out = Vec::new();
        if self.wants(b"HEAD") {
            let symref =
                if self.symrefs { format!(" symref-target:{head}") } else { String::new() };
            match refs.clone().find(|reference| reference.name == head) {
                Some(value) => pkt::line(&mut out, format_args!("{} HEAD{symref}", value.target)),
                None if self.unborn => pkt::line(&mut out, format_args!("unborn HEAD{symref}")),
                None => {}
            }
        }
        for reference in refs.filter(|reference| self.wants(reference.name.as_bytes())) {
            let peeled = match reference.peeled {
                Some(peeled) if self.peel => format!(" peeled:{peeled}"),
                _ => String::new(),
            };
            pkt::line(&mut out, format_args!("{} {}{peeled}", reference.target, reference.name));
        }
        pkt::flush(&mut out);
        out
    }

    fn wants(&self, name: &[u8]) -> bool {
        self.prefixes.is_empty() || self.prefixes.iter().any(|prefix| name.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::super::Id;
    use super::*;

    fn ls_refs(arguments: &[&str]) -> LsRefs {
        let mut ls_refs = LsRefs::default();
        for argument in arguments {
            ls_refs.parse_argument(argument.as_bytes()).unwrap();
        }
        ls_refs
    }

    #[test]
    fn filters_by_prefix_and_reports_symrefs() {
        let commit = Id::from_bytes([1; 20]);
        let refs = ["refs/heads/boot", "refs/heads/running"].map(|name| Advertised {
            name,
            target: commit,
            peeled: None,
        });
        let args = ls_refs(&["symrefs", "ref-prefix HEAD", "ref-prefix refs/heads/b"]);
        let response = args.response("refs/heads/boot", refs.into_iter());
        let response = String::from_utf8(response).unwrap();
        assert!(response.contains(&format!("{commit} HEAD symref-target:refs/heads/boot\n")));
        assert!(response.contains("refs/heads/boot\n"));
        assert!(!response.contains("running"));
    }

    #[test]
    fn empty_repository_reports_unborn_head() {
        let response = ls_refs(&["symrefs", "unborn"]).response("refs/heads/boot", [].into_iter());
        assert_eq!(response, b"002eunborn HEAD symref-target:refs/heads/boot\n0000");
    }
}
