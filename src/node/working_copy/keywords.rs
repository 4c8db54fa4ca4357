//! Subversion's keywords: its working copies have `$Rev: 47 $` where the repository has `$Rev$`.

const KEYWORDS: [&str; 11] = [
    "Author",
    "Date",
    "Header",
    "HeadURL",
    "Id",
    "LastChangedBy",
    "LastChangedDate",
    "LastChangedRevision",
    "Rev",
    "Revision",
    "URL",
];

/// Whether two texts differ in nothing but the values of keywords.
pub fn differ_in_keywords_only(one: &[u8], other: &[u8]) -> bool {
    without_values(one).eq(without_values(other))
}

fn without_values(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split_inclusive(|&byte| byte == b'$').enumerate().map(|(number, part)| {
        let name = part.split(|byte| b":$".contains(byte)).next().unwrap_or_default();
        let is_enclosed = number > 0 && part.ends_with(b"$") && !part.contains(&b'\n');
        if is_enclosed && KEYWORDS.iter().any(|it| it.as_bytes() == name) { name } else { part }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_stands_in_a_keyword_may_differ() {
        assert!(differ_in_keywords_only(b"# $Id$ $Rev::   $\n", b"# $Id: a 4 $ $Rev:: 4 $\n"));
        assert!(!differ_in_keywords_only(b"# $Id$ a\n", b"# $Id: a 4 $ b\n"));
        assert!(!differ_in_keywords_only(b"$Date: a\nb $", b"$Date: a\nc $"));
        assert!(!differ_in_keywords_only(b"$Price$", b"$Price: 4 $"));
    }
}
