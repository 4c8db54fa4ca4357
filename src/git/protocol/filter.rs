//! Partial clone filters (`--filter` in git-rev-list(1)).

use percent_encoding::percent_decode;

use super::Error;
use super::limits::MAX_FILTER;

/// Which objects to send. Explicit wants are always sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Filter {
    /// Whether to send commits.
    pub commits: bool,
    /// Whether to send tags.
    pub tags: bool,
    /// Whether to send trees.
    pub trees: bool,
    /// Whether to send blobs.
    pub blobs: bool,
    /// Blobs of this size or larger are omitted.
    pub size_limit: u64,
    /// Trees and blobs at this depth or deeper are omitted. The root tree has depth 0.
    pub depth_limit: u64,
}

impl Filter {
    /// Omits nothing.
    pub const ALL: Self = Self {
        commits: true,
        tags: true,
        trees: true,
        blobs: true,
        size_limit: u64::MAX,
        depth_limit: u64::MAX,
    };

    /// Parses a filter-spec. Errors use git's wording.
    pub(super) fn parse(spec: &[u8]) -> Result<Self, Error> {
        if spec.len() > MAX_FILTER {
            return Err(invalid(spec));
        }
        let mut filter = Self::ALL;
        let mut specs = vec![spec.to_vec()];
        // Iterate, because deeply nested filters could overflow the stack.
        while let Some(spec) = specs.pop() {
            match spec.strip_prefix(b"combine:") {
                Some(parts) => {
                    let parts = parts.split(|&byte| byte == b'+');
                    specs.extend(parts.map(|part| percent_decode(part).collect()));
                }
                None => filter.restrict(&spec)?,
            }
        }
        Ok(filter)
    }

    /// Intersects this filter with another.
    fn restrict(&mut self, spec: &[u8]) -> Result<(), Error> {
        let invalid = || invalid(spec);
        let text = std::str::from_utf8(spec).map_err(|_| invalid())?;
        if text == "blob:none" {
            self.blobs = false;
        } else if let Some(size) = text.strip_prefix("blob:limit=") {
            self.size_limit = self.size_limit.min(number(size).ok_or_else(invalid)?);
        } else if let Some(depth) = text.strip_prefix("tree:") {
            self.depth_limit = self.depth_limit.min(number(depth).ok_or_else(invalid)?);
        } else if let Some(kind) = text.strip_prefix("object:type=") {
            if !["commit", "tag", "tree", "blob"].contains(&kind) {
                return Err(invalid());
            }
            self.commits &= kind == "commit";
            self.tags &= kind == "tag";
            self.trees &= kind == "tree";
            self.blobs &= kind == "blob";
        } else if text.starts_with("sparse:oid=") {
            return Err(Error::Filter("filter 'sparse:oid' not supported".into()));
        } else {
            return Err(invalid());
        }
        Ok(())
    }
}

impl Default for Filter {
    fn default() -> Self {
        Self::ALL
    }
}

fn invalid(spec: &[u8]) -> Error {
    const MAX_SHOWN: usize = 80;
    let shown = spec[..spec.len().min(MAX_SHOWN)].escape_ascii();
    Error::Filter(format!("invalid filter-spec '{shown}'"))
}

/// Parses a number with an optional `k`, `m` or `g` suffix, as in git-config(1).
fn number(text: &str) -> Option<u64> {
    let (digits, shift) = match text.as_bytes().last()?.to_ascii_lowercase() {
        b'k' => (&text[..text.len() - 1], 10),
        b'm' => (&text[..text.len() - 1], 20),
        b'g' => (&text[..text.len() - 1], 30),
        _ => (text, 0),
    };
    digits.parse::<u64>().ok()?.checked_mul(1 << shift)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn parsed(spec: &str) -> Filter {
        Filter::parse(spec.as_bytes()).unwrap()
    }

    #[test]
    fn combined_filter_omits_what_any_part_omits() {
        let both = Filter { size_limit: 1024, depth_limit: 2, ..Filter::ALL };
        assert_eq!(parsed("combine:blob:limit=1k+tree:2"), both);
        assert_eq!(parsed("combine:combine%3Atree:2%2Btree:5+blob:limit=1024"), both);
        let none = parsed("combine:object:type=tag+object:type=tree");
        assert!(!(none.tags || none.trees || none.commits || none.blobs));
    }

    #[test]
    fn invalid_filters_are_rejected_with_gits_wording() {
        let deep = "combine:".repeat(MAX_FILTER);
        for (spec, expected) in [
            ("sparse:oid=boot", "filter 'sparse:oid' not supported; "),
            ("blob:limit=many", "invalid filter-spec 'blob:limit=many'; "),
            ("blob:limit=99999999999g", "invalid filter-spec "),
            ("combine:blob:none+", "invalid filter-spec ''; "),
            (&deep, "invalid filter-spec 'combine:combine:"),
        ] {
            let error = Filter::parse(spec.as_bytes()).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
            assert!(error.contains("blob:none, blob:limit=SIZE, tree:DEPTH"), "{error}");
        }
    }
}
