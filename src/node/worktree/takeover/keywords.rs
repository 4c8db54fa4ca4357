//! Subversion keywords, which expand `$Rev$` in the repository to `$Rev: 47 $` in a working copy.

/// Groups of synonymous keywords. Listing one of them in `svn:keywords` enables the entire group.
const GROUPS: [&[&str]; 6] = [
    &["Author", "LastChangedBy"],
    &["Date", "LastChangedDate"],
    &["Header"],
    &["HeadURL", "URL"],
    &["Id"],
    &["Rev", "Revision", "LastChangedRevision"],
];

/// The keywords that an `svn:keywords` value enables. `NAME=FORMAT` defines a custom keyword.
pub(crate) fn enabled_by(property: &str) -> Vec<String> {
    let names = |word: &str| match word.split_once('=') {
        Some((name, _)) => vec![name.to_owned()],
        None => {
            let groups = GROUPS
                .iter()
                .filter(|group| group.iter().any(|name| name.eq_ignore_ascii_case(word)));
            groups.flat_map(|group| group.iter().map(|name| (*name).to_owned())).collect()
        }
    };
    property.split_whitespace().flat_map(names).collect()
}

/// Returns the text without the values of these keywords, as a commit would store it.
pub(crate) fn contract(text: &[u8], keywords: &[String]) -> Vec<u8> {
    let mut result = Vec::with_capacity(text.len());
    let mut is_open = false;
    for part in text.split_inclusive(|&byte| byte == b'$') {
        let inside = part.strip_suffix(b"$").filter(|inside| is_open && !inside.contains(&b'\n'));
        let contracted =
            inside.and_then(|inside| keywords.iter().find_map(|name| without_value(inside, name)));
        // The dollar sign that ends a keyword does not begin another.
        is_open = contracted.is_none();
        match contracted {
            Some(keyword) => result.extend(keyword.into_iter().chain(*b"$")),
            None => result.extend_from_slice(part),
        }
    }
    result
}

/// Strips the value from `inside`, the text between two dollar signs. Returns `None` if it is not the keyword `name`.
fn without_value(inside: &[u8], name: &str) -> Option<Vec<u8>> {
    match inside.strip_prefix(name.as_bytes())? {
        // A fixed-width keyword.
        [b':', b':', b' ', .., b' ' | b'#'] => {
            let mut blank = format!("{name}::").into_bytes();
            blank.resize(inside.len(), b' ');
            Some(blank)
        }
        [] | [b':'] | [b':', b' '] | [b':', b' ', .., b' '] => Some(name.into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_enabled_keywords_lose_their_values() {
        let keywords = enabled_by("id\nRev Site=%r%_%a");
        let contract =
            |text: &str| String::from_utf8(contract(text.as_bytes(), &keywords)).unwrap();
        assert_eq!(
            contract("$5 $Id: a 4 $$Revision: 4 $ $Site: 4 me $"),
            "$5 $Id$$Revision$ $Site$"
        );
        assert_eq!(contract("$Rev:: 4  $ $Id:: a.c#$"), "$Rev::    $ $Id::     $");
        for text in ["$Date: 4 $", "$Id: a\nb $", "$Id: a$", "Id: a $", "$Id$Id: a $", "$Idle: 4 $"]
        {
            assert_eq!(contract(text), text);
        }
    }
}
