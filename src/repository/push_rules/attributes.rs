//! The rules for `.gitattributes` (gitattributes(5)). Nodes keep every file as it is committed. So git
//! must not convert files either: what it committed would look changed on nodes, and what nodes commit
//! would look changed in every clone.

/// The attributes by which git stores other bytes than those of the file.
const CONVERTING: [&[u8]; 6] =
    [b"text", b"crlf", b"eol", b"ident", b"filter", b"working-tree-encoding"];

/// Checks the content of a `.gitattributes`. Fails with what is wrong.
pub(super) fn check(content: &[u8]) -> Result<(), String> {
    for (index, line) in content.split(|&byte| byte == b'\n').enumerate() {
        if let Some(name) = converting_attribute(line) {
            return Err(format!(
                "has git convert files, which nodes do not: remove \"{}\" from line {}",
                name.escape_ascii(),
                index + 1
            ));
        }
    }
    Ok(())
}

/// The first attribute of a line that is set, or has a value, and converts files.
fn converting_attribute(line: &[u8]) -> Option<&[u8]> {
    let line = line.trim_ascii_start();
    let attributes = match line {
        [b'#', ..] => return None,
        [b'"', quoted @ ..] => behind_quotes(quoted),
        _ => &line[line.iter().position(u8::is_ascii_whitespace)?..],
    };
    let mut attributes = attributes.split(u8::is_ascii_whitespace);
    // One that is not set, or unspecified, begins with `-` or `!`, and is none of these.
    attributes.find(|word| {
        let name = word.split(|&byte| byte == b'=').next().unwrap_or_default();
        CONVERTING.contains(&name)
    })
}

/// What follows a pattern in quotation marks.
fn behind_quotes(quoted: &[u8]) -> &[u8] {
    let mut is_escaped = false;
    let end = quoted.iter().position(|&byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(b"", |end| &quoted[end + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_converts_files_is_refused_with_its_line() {
        for attribute in [
            "text",
            "text=auto",
            "eol=crlf",
            "crlf=input",
            "ident",
            "filter=lfs",
            "working-tree-encoding=UTF-16",
        ] {
            for pattern in ["*.conf", "\"a \\\" b\"", "[attr]mine"] {
                let said = check(format!("# text\n\n {pattern}\tdiff {attribute}\r\n").as_bytes());
                let said = said.unwrap_err();
                assert!(said.ends_with(&format!("remove \"{attribute}\" from line 3")), "{said}");
            }
        }
    }

    #[test]
    fn everything_else_may_be_said() {
        let content =
            "text -text\n*.png binary\n\"text eol\" -eol !ident merge=union\n# * text\n*\n";
        assert_eq!(check(content.as_bytes()), Ok(()));
    }
}
