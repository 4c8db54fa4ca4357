//! Saves the patch of the local changes at the server, once for each state of them: `eccfg drift` shows it elsewhere.

use std::fs;

use ecconfigd_validation::EDITS_FILE;
use git2::{ObjectType, Oid};

use super::local_edits;
use crate::Error;
use crate::colours::Colours;
use crate::node_status::{is_of_node, known_name};
use crate::patch::{PatchForm, PatchStyle};
use crate::remote::Remote;
use crate::session::Session;
use crate::working_copy::WorkingCopy;

/// Maximum number of bytes of the patch: it stays in the history of the branch `running`.
const MAX_PATCH: usize = 256 << 10;

/// Sends the patch, unless there is none or it is the one that was sent last.
///
/// # Errors
/// If the working copy cannot be read, or the server does not take the patch.
pub fn save_edits(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<(), Error> {
    if !is_of_node(session, working_copy)?
        || working_copy.paths.is_updating()
        || local_edits(working_copy)?.is_none()
    {
        return Ok(());
    }
    let Some(node) = known_name(session)?.map(|name| name.to_ascii_lowercase()) else {
        return Ok(());
    };
    let (subcluster, patch) =
        (&working_copy.checkouts[0].subcluster, patch(session.working_copy()?)?);
    let note = format!("{subcluster} {node} {}\n", Oid::hash_object(ObjectType::Blob, &patch)?);
    let file = working_copy.paths.saved_edits();
    if fs::read_to_string(&file).is_ok_and(|noted| noted == note) {
        return Ok(());
    }
    remote.save_file(subcluster, &format!("{node}/{EDITS_FILE}"), &patch)?;
    fs::write(&file, note).map_err(Error::file(&file))
}

/// Takes a working copy of its own, because that writes no objects to the disk afterwards.
fn patch(working_copy: WorkingCopy) -> Result<Vec<u8>, Error> {
    let style = PatchStyle { colours: Colours::NONE, form: PatchForm::Lines };
    let mut patch = Vec::new();
    for (number, checkout) in working_copy.checkouts.iter().enumerate() {
        checkout.keep_new_objects_in_memory()?;
        let committed = checkout.files(Some(working_copy.head(checkout)?))?;
        patch.extend(style.between_files(
            checkout,
            &committed,
            &working_copy.current_files(number)?,
        )?);
    }
    if patch.len() > MAX_PATCH {
        patch.truncate(MAX_PATCH);
        patch.extend(b"\nThe rest is left out: eccfg diff on the node shows all.\n");
    }
    Ok(patch)
}
