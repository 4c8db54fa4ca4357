//! Merges changes to adjacent lines as Subversion does. Git reports them as a conflict.

use std::ops::Range;

use git2::{DiffOptions, Patch};

/// The replacement of a range of lines.
#[derive(PartialEq)]
struct Hunk<'a> {
    old: Range<usize>,
    new: &'a [&'a [u8]],
}

/// Merges the base, the local and the upstream text. Returns `None` if two different changes
/// overlap or begin at the same line.
pub fn merge_adjacent(texts: [&[u8]; 3]) -> Result<Option<Vec<u8>>, git2::Error> {
    let [base_text, local_text, upstream_text] = texts;
    let [base, local, upstream] =
        texts.map(|text| text.split_inclusive(|&byte| byte == b'\n').collect::<Vec<_>>());
    let mut all = hunks(base_text, local_text, &local)?;
    all.extend(hunks(base_text, upstream_text, &upstream)?);
    all.sort_by_key(|hunk| hunk.old.start);
    // The same change on both sides is not a conflict.
    all.dedup();
    let collide = |[first, second]: &[Hunk<'_>; 2]| {
        second.old.start < first.old.end || second.old.start == first.old.start
    };
    if all.array_windows().any(collide) {
        return Ok(None);
    }

    let mut merged = Vec::new();
    let mut next = 0;
    for Hunk { old, new } in all {
        merged.extend_from_slice(&base[next..old.start]);
        merged.extend_from_slice(new);
        next = old.end;
    }
    merged.extend_from_slice(&base[next..]);
    // One side may append to a line whose newline the other has removed.
    let are_lines_terminated = merged.iter().rev().skip(1).all(|line| line.ends_with(b"\n"));
    Ok(are_lines_terminated.then(|| merged.concat()))
}

/// Diffs `old` against `new`. `lines` is `new` split into lines.
fn hunks<'a>(old: &[u8], new: &[u8], lines: &'a [&'a [u8]]) -> Result<Vec<Hunk<'a>>, git2::Error> {
    let mut options = DiffOptions::new();
    options.context_lines(0).interhunk_lines(0).force_text(true);
    let patch = Patch::from_buffers(old, None, new, None, Some(&mut options))?;
    // Hunk line numbers are 1-based, and an empty range uses the number of the preceding line.
    let range = |start: u32, count: u32| {
        let start = (start - u32::from(count > 0)) as usize;
        start..start + count as usize
    };
    let hunk = |number| {
        let (hunk, _) = patch.hunk(number)?;
        let new = &lines[range(hunk.new_start(), hunk.new_lines())];
        Ok(Hunk { old: range(hunk.old_start(), hunk.old_lines()), new })
    };
    (0..patch.num_hunks()).map(hunk).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merge(texts: [&str; 3]) -> Option<String> {
        merge_adjacent(texts.map(str::as_bytes))
            .unwrap()
            .map(|merged| String::from_utf8(merged).unwrap())
    }

    /// The expected results come from `svn update`. Each character represents a line.
    #[test]
    fn changes_may_touch_but_not_overlap() {
        let lines = |text: &str| text.chars().map(|c| format!("{c}\n")).collect::<String>();
        for (one, other, expected) in [
            ("1x345", "12y45", Some("1xy45")),
            ("1xz345", "12yw45", Some("1xzyw45")),
            ("1345", "12y45", Some("1y45")),
            ("1345", "1245", Some("145")),
            ("12x345", "1y345", Some("1yx345")),
            ("12x345", "1345", Some("1x345")),
            ("x234z", "1y34z", Some("xy34z")),
            ("12x345", "12y45", None),
            ("12x345", "12y345", None),
            ("12x345", "1245", None),
            ("1x345", "1xy45", None),
        ] {
            let [base, one, other] = ["12345", one, other].map(lines);
            assert_eq!(merge([&base, &one, &other]), expected.map(lines), "{one:?} {other:?}");
            assert_eq!(merge([&base, &other, &one]), expected.map(lines), "{other:?} {one:?}");
        }
    }

    #[test]
    fn lines_are_never_joined() {
        assert_eq!(merge(["1\n", "x", "1\n2\n"]), None);
    }
}
