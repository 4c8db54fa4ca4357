//! Compares what the mail server runs with the revisions of the node, for the reports to the server.

use std::fs;

use ecconfigd_momentum::IncludeTarget;
use ecconfigd_validation::drifted_options;
use git2::ObjectType;

use crate::Error;
use crate::noted_commits::ids;
use crate::printable::printable_beginning;
use crate::session::Session;
use crate::working_copy::{WorkingCopy, remove_file};

/// How many options are named.
const LISTED: usize = 3;

/// Notes which options of this running configuration differ from the committed files.
///
/// # Errors
/// If the note cannot be written.
pub fn compare_running(
    session: &Session,
    working_copy: &WorkingCopy,
    node: &str,
    running: &[u8],
) -> Result<(), Error> {
    let drifted = match session.variable("EC_CONF_SEARCH_PATH")? {
        // The mail server may read quite other files then.
        Some(_) => Vec::new(),
        None => drifted_options(running, node, &mut |path| committed(working_copy, path)),
    };
    let names: Vec<Vec<u8>> = drifted.into_iter().map(|option| option.name.into()).collect();
    let file = working_copy.paths.running_differences();
    match names.is_empty() {
        true => remove_file(&file),
        false => fs::write(&file, ids(working_copy)? + &printable_beginning(&names, LISTED))
            .map_err(Error::file(&file)),
    }
}

/// The first options that differed, unless the node has got other revisions since.
pub fn running_differences(working_copy: &WorkingCopy) -> Option<String> {
    let noted = fs::read_to_string(working_copy.paths.running_differences()).ok()?;
    noted.strip_prefix(&ids(working_copy).ok()?).map(str::to_owned)
}

fn committed(working_copy: &WorkingCopy, path: &str) -> Option<IncludeTarget> {
    let (checkout, path) = working_copy.locate(path.as_bytes());
    let name = format!("{}:{}", working_copy.head(checkout).ok()?, String::from_utf8_lossy(path));
    let object = checkout.repository.revparse_single(&name).ok()?;
    let Some(directory) = object.as_tree() else {
        return Some(IncludeTarget::File(object.as_blob()?.content().to_vec()));
    };
    let files = directory.iter().filter(|entry| entry.kind() == Some(ObjectType::Blob));
    Some(IncludeTarget::Directory(
        files.map(|file| String::from_utf8_lossy(file.name_bytes()).into()).collect(),
    ))
}
