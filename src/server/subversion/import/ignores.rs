//! Converts the patterns that Subversion ignores in a directory to a `.gitignore`.

use super::Error;
use super::directory::SvnNode;
use super::text_store::TextStore;

pub(super) const GITIGNORE: &str = ".gitignore";

/// The file to add to a directory. `None` if it ignores nothing, or has such a file of its own.
pub(super) fn gitignore(texts: &TextStore, directory: SvnNode) -> Result<Option<String>, Error> {
    let properties = directory.properties(texts)?;
    let [own, inherited] = ["svn:ignore", "svn:global-ignores"].map(|name| {
        properties.get(name).map(|value| String::from_utf8_lossy(value)).unwrap_or_default()
    });
    let text = convert(&own, &inherited);
    Ok((!text.is_empty() && !directory.entries(texts)?.contains_key(GITIGNORE)).then_some(text))
}

/// Subversion matches single names, so a pattern with a slash ignores nothing. `own` applies only to the directory
/// itself, and `inherited` also to those below it.
fn convert(own: &str, inherited: &str) -> String {
    let own = own.split(['\r', '\n']).map(|pattern| ("/", pattern.trim()));
    let inherited = inherited.split_whitespace().map(|pattern| ("**/", pattern));
    let patterns =
        own.chain(inherited).filter(|(_, pattern)| !pattern.is_empty() && !pattern.contains('/'));
    patterns.map(|(prefix, pattern)| format!("{prefix}{pattern}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_keep_their_reach_and_no_character_becomes_special() {
        assert_eq!(
            convert("*.key\r\n\r\n !old \na/b\n", "#*# *.db\n"),
            "/*.key\n/!old\n**/#*#\n**/*.db\n"
        );
    }
}
