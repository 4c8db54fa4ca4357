//! Switches back to the original, without deleting any of the new server's data.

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
            "{} is missing\nhint: restore it from the backup in {}, and try again",
            missing.display(),
            layout.takeover().display()
        )));
    }
    let to_export =
        || if is_forced { Ok(Vec::new()) } else { changed(layout, &record, export.is_some()) };
    to_export()?;
    switch(layout, "stop")?;
    if lock::server_address(layout).is_some() {
        return Err(Failure::temporary(
            "the server is still running\nhint: stop it, and try again",
        ));
    }
    // Check again, because commits may have arrived before the server stopped.
    let saved = to_export()
        .and_then(|names| archive.map_or(Ok(()), |archive| write_archive(layout, &names, archive)));
    if let Err(failure) = saved {
        switch(layout, "start")?;
        return Err(failure);
    }
    if let Ok(Some((_, members))) = replication::known_members(layout) {
        print::line(format_args!(
            "This server was a cluster member. Stop the other members too (the cluster was: {}).",
            members.join(", ")
        ));
    }
    switch(layout, "out")?;
    if let Some(kept) = record.restore_original(layout)? {
        print::line(format_args!(
            "The new server's data remains in {} until you delete it.",
            kept.display()
        ));
    }
    record.close(layout)?;
    switch(layout, "start-original")?;
    print::line(
        "Restored the original. Next, run `eccfg takeover --undo` on every other node that was taken over.",
    );
    Ok(())
}

/// The subclusters with new revisions. Fails if there are any and they are not being exported.
fn changed(
    layout: &Layout,
    record: &TakeoverRecord,
    is_exported: bool,
) -> Result<Vec<String>, Failure> {
    let _owner = act_as_service(layout)?;
    match record.changed(layout).map_err(|error| {
        Failure::system(format!("{error}\nhint: to skip the check for new commits, run `ecconfigd takeover --undo --force`"))
    })? {
        names if names.is_empty() || is_exported => Ok(names),
        names => Err(Failure::usage(format!(
            "the original lacks the commits made since the takeover in {}\n\
             note: nothing was changed\n\
             hint: to save them for svnadmin load, run `ecconfigd takeover --undo --export FILE`",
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
        "Exported revisions {first} to {last} as {name}.dump in the archive, for `svnadmin load`."
    ));
    Ok(())
}
