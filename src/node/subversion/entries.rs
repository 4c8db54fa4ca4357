//! `.svn/entries`, which Subversion 1.4 to 1.6 keep in each directory, as `libsvn_wc/README` in their sources
//! describes it: the number of the format, then entries that end in a form feed, with a field on each line.

use std::fs;
use std::path::Path;

use super::{BaseFile, Pristine, SVN, SvnCheckout};

const NAME: usize = 0;
const KIND: usize = 1;
/// Empty if it is that of the directory, which is the first entry.
const REVISION: usize = 2;
const URL: usize = 3;
const SCHEDULE: usize = 5;
const CHECKSUM: usize = 7;
/// Conflicts of properties, of the text, and of the tree.
const CONFLICTS: [usize; 3] = [15, 17, 34];
const COPIED: usize = 19;
/// Such entries are only remembered: they were deleted by a commit, or may not be read.
const NOT_THERE: [usize; 2] = [22, 23];

pub(super) fn read(root: &Path) -> Result<SvnCheckout, String> {
    let mut checkout = SvnCheckout::default();
    read_directory(&mut checkout, root, "").map(|()| checkout)
}

/// `prefix` is empty, or ends in a slash.
fn read_directory(checkout: &mut SvnCheckout, root: &Path, prefix: &str) -> Result<(), String> {
    let own = root.join(prefix).join(SVN);
    let text =
        fs::read(own.join("entries")).map_err(|error| format!("{prefix}{SVN}/entries: {error}"))?;
    let text = String::from_utf8_lossy(&text);
    let Some(("8" | "9" | "10", entries)) = text.split_once('\n') else {
        return Err("its format is none of Subversion 1.4 to 1.6".into());
    };
    if own.join("log").exists() {
        return Err("a command is at work, or was interrupted".into());
    }
    let inherited = field(entries, REVISION).parse().unwrap_or(0);
    if prefix.is_empty() {
        (checkout.url, checkout.revision) = (field(entries, URL).to_owned(), inherited);
    }
    for entry in entries.split_terminator("\x0c\n") {
        let has =
            |numbers: &[usize]| numbers.iter().any(|number| !field(entry, *number).is_empty());
        let (name, schedule) = (field(entry, NAME).replace("\\x5c", "\\"), field(entry, SCHEDULE));
        let path = format!("{prefix}{name}");
        checkout.conflicts.extend(has(&CONFLICTS).then(|| path.clone()));
        match field(entry, KIND) {
            _ if matches!(&*name, "" | "." | "..") || has(&NOT_THERE) && schedule != "add" => {}
            // What is missing comes back with the next update, as with Subversion.
            "dir" if !root.join(&path).exists() => {}
            "dir" => read_directory(checkout, root, &format!("{path}/"))?,
            _ if schedule == "add" || has(&[COPIED]) && schedule != "replace" => {
                _ = checkout.added.insert(path)
            }
            _ => {
                let pristine = (has(&[CHECKSUM]) && schedule != "replace").then(|| Pristine {
                    checksum: field(entry, CHECKSUM).to_owned(),
                    copy: own.join(format!("text-base/{name}.svn-base")),
                });
                checkout.deleted.extend((schedule == "delete").then(|| path.clone()));
                let revision = field(entry, REVISION).parse().unwrap_or(inherited);
                checkout.files.insert(path, BaseFile { revision, pristine });
            }
        }
    }
    Ok(())
}

/// Empty fields at the end of an entry are left out.
fn field(entry: &str, number: usize) -> &str {
    entry.split('\n').nth(number).unwrap_or_default()
}
