//! The way back to the original. Nothing of the new server is deleted on it.

use std::io::{BufWriter, Seek, Write};
use std::path::Path;

use ecconfigd_base::files::{self, ActingAsOwner, AtomicFile};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_replication as replication;
use ecconfigd_subversion::import;
use ecconfigd_subversion::takeover::TakeoverRecord;

use super::switch;
use crate::daemon::failure::Failure;
use crate::daemon::start::lock;

pub(super) fn undo(
    layout: &Layout,
    record: TakeoverRecord,
    export: Option<&Path>,
    is_forced: bool,
) -> Result<(), Failure> {
    let create =
        |path| AtomicFile::create(path, 0o600).map_err(|error| Failure::cannot_write(path, &error));
    let archive = export.map(create).transpose()?;
    if let Some(missing) = record.missing_original(layout) {
        return Err(Failure::usage(format!(
            "{} is gone: put it back first; the backup in {} has it",
            missing.display(),
            layout.takeover().display()
        )));
    }
    let to_export =
        || if is_forced { Ok(Vec::new()) } else { changed(layout, &record, export.is_some()) };
    to_export()?;
    switch(layout, "stop")?;
    if lock::server_address(layout).is_some() {
        return Err(Failure::temporary("the server is running: stop it first"));
    }
    // Somebody may have committed until it was stopped.
    let saved = to_export()
        .and_then(|names| archive.map_or(Ok(()), |archive| write_archive(layout, &names, archive)));
    if let Err(failure) = saved {
        switch(layout, "start")?;
        return Err(failure);
    }
    if let Ok(Some((_, members))) = replication::known_members(layout) {
        print::line(format_args!(
            "This server was a member of a cluster. Stop the others of: {}",
            members.join(", ")
        ));
    }
    switch(layout, "out")?;
    if let Some(kept) = record.put_back(layout)? {
        print::line(format_args!(
            "What the new server had is in {}, until you delete it.",
            kept.display()
        ));
    }
    record.close(layout)?;
    switch(layout, "start-original")?;
    print::line(
        "The original is back. On each other node that was taken over: eccfg takeover --undo",
    );
    Ok(())
}

/// The subclusters with new revisions. Fails if these would be left behind.
fn changed(
    layout: &Layout,
    record: &TakeoverRecord,
    is_exported: bool,
) -> Result<Vec<String>, Failure> {
    let _owner = act_as_service(layout)?;
    match record.changed(layout).map_err(|error| {
        Failure::system(format!("{error}; --undo --force does not look at the new repositories"))
    })? {
        names if names.is_empty() || is_exported => Ok(names),
        names => Err(Failure::usage(format!(
            "there are commits since the takeover, in {}, which the original does not have; nothing was changed: with --export FILE they are saved for svnadmin load",
            names.join(", ")
        ))),
    }
}

fn act_as_service(layout: &Layout) -> Result<Option<ActingAsOwner>, Failure> {
    let owner = layout.repositories().symlink_metadata().ok();
    owner.map_or(Ok(None), |owner| files::act_as_owner(&owner)).map_err(Failure::system)
}

fn write_archive(layout: &Layout, names: &[String], file: AtomicFile) -> Result<(), Failure> {
    let mut archive = tar::Builder::new(file);
    let owner = act_as_service(layout)?;
    names.iter().try_for_each(|name| add_dump(layout, name, &mut archive))?;
    drop(owner);
    Ok(archive.into_inner().and_then(AtomicFile::commit).map_err(import::Error::Io)?)
}

fn add_dump(
    layout: &Layout,
    name: &str,
    archive: &mut tar::Builder<impl Write>,
) -> Result<(), import::Error> {
    let mut dump = BufWriter::new(tempfile::tempfile_in(layout.spool())?);
    let (first, last) =
        import::export(&layout.repositories().join(name), None, &mut dump)?.into_inner();
    dump.rewind()?;
    archive.append_file(format!("{name}.dump"), dump.get_mut())?;
    print::line(format_args!(
        "{name}.dump in the archive has the revisions {first} to {last}, for svnadmin load."
    ));
    Ok(())
}
