//! Rules for `.gitattributes` (gitattributes(5)). Nodes check out files byte for byte, so git must not convert them
//! either. Otherwise files committed with git would appear modified on nodes, and vice versa.

/// The attributes that make git convert content on checkin or checkout.
const CONVERTING: [&[u8]; 6] =
    [b"text", b"crlf", b"eol", b"ident", b"filter", b"working-tree-encoding"];

/// Validates a `.gitattributes` file. The error is a phrase that follows the path.
pub(super) fn check(content: &[u8]) -> Result<(), String> {
    for (index, line) in content.split(|&byte| byte == b'\n').enumerate() {
        if let Some(name) = converting_attribute(line) {
            return Err(format!(
                "enables content conversion, which nodes do not support; remove \"{}\" from line {}",
                name.escape_ascii(),
                index + 1
            ));
        }
    }
    Ok(())
}

/// The first conversion attribute that the line sets.
fn converting_attribute(line: &[u8]) -> Option<&[u8]> {
    let line = line.trim_ascii_start();
    let attributes = match line {
        [b'#', ..] => return None,
        [b'"', quoted @ ..] => after_quotes(quoted),
        _ => &line[line.iter().position(u8::is_ascii_whitespace)?..],
    };
    let mut attributes = attributes.split(u8::is_ascii_whitespace);
    // Unset and unspecified attributes begin with `-` or `!`, so they never match.
    attributes.find(|word| {
        let name = word.split(|&byte| byte == b'=').next().unwrap_or_default();
        CONVERTING.contains(&name)
    })
}

/// The rest of the line after a quoted pattern.
fn after_quotes(quoted: &[u8]) -> &[u8] {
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
    fn conversion_attributes_are_rejected_with_their_line_number() {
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
                let error = check(format!("# text\n\n {pattern}\tdiff {attribute}\r\n").as_bytes());
                let error = error.unwrap_err();
                assert!(error.ends_with(&format!("remove \"{attribute}\" from line 3")), "{error}");
            }
        }
    }

    #[test]
    fn other_attributes_are_accepted() {
        let content =
            "text -text\n*.png binary\n\"text eol\" -eol !ident merge=union\n# * text\n*\n";
        assert_eq!(check(content.as_bytes()), Ok(()));
    }
}
