//! Switches back to the original, without deleting any of the new server's data.

use std::io::{BufWriter, Seek, Write};
use std::path::Path;

use ecconfigd_base::files::{self, ActingAsOwner, AtomicFile};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print;
use ecconfigd_replication::{self as replication, Cut};
use ecconfigd_subversion::import::{self, SvnExport};
use ecconfigd_subversion::takeover::TakeoverRecord;

use super::{export, switch};
use crate::daemon::args::SecretsAction;
use crate::daemon::failure::Failure;
use crate::daemon::start::lock;

/// What to do about the commits since the takeover. By default, they prevent the undo.
#[derive(Default)]
pub(super) struct LaterCommits<'a> {
    /// The archive to export them to.
    pub(super) export: Option<&'a Path>,
    pub(super) secrets: Option<SecretsAction>,
    /// Whether to skip looking for them.
    pub(super) force: bool,
}

/// Stops the new server, exports its commits if requested, and restores and starts the original.
pub(super) fn undo(
    layout: &Layout,
    record: TakeoverRecord,
    options: &LaterCommits<'_>,
) -> Result<(), Failure> {
    let export = options.export;
    let create =
        |path| AtomicFile::create(path, 0o600).map_err(|error| Failure::cannot_write(path, &error));
    let archive = export.map(create).transpose()?;
    if let Some(missing) = record.missing_original(layout) {
        return Err(Failure::usage(
            Message::new(format!("{} is missing", missing.display())).hint(format!(
                "restore it from the backup in {}, and try again",
                layout.takeover().display()
            )),
        ));
    }
    // Fail before the server is stopped, if the commits cannot be exported.
    check_exportable(layout, &record, options)?;

    switch(layout, "stop")?;
    if lock::server_address(layout).is_some() {
        return Err(Failure::temporary(
            Message::new("the server is still running").hint("stop it, and try again"),
        ));
    }
    // Check again, because commits may have arrived before the server stopped.
    let saved = dumps_to_export(layout, &record, options).and_then(|dumps| match archive {
        Some(archive) => write_archive(layout, dumps, options.secrets, archive),
        None => Ok(()),
    });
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

/// Does not depend on the running server, which may be the reason for the undo.
fn check_exportable(
    layout: &Layout,
    record: &TakeoverRecord,
    options: &LaterCommits<'_>,
) -> Result<(), Failure> {
    let _owner = act_as_service(layout)?;
    for subcluster in changed_subclusters(layout, record, options)? {
        export::prepare(layout, &subcluster, None, options.secrets)?;
    }
    Ok(())
}

/// The server must be stopped.
fn dumps_to_export(
    layout: &Layout,
    record: &TakeoverRecord,
    options: &LaterCommits<'_>,
) -> Result<Vec<Dump>, Failure> {
    let _owner = act_as_service(layout)?;
    let subclusters = changed_subclusters(layout, record, options)?;
    if subclusters.is_empty() {
        return Ok(Vec::new());
    }
    let cut = Cut::of_stopped(layout).map_err(Failure::data)?;
    let prepare = |subcluster: String| {
        let stable = export::stable_commit(layout, cut.as_ref(), &subcluster)?;
        let export = export::prepare(layout, &subcluster, stable, options.secrets)?;
        Ok(Dump { subcluster, export })
    };
    subclusters.into_iter().map(prepare).collect()
}

/// The subclusters with new revisions. Fails if there are any and they are not being exported.
fn changed_subclusters(
    layout: &Layout,
    record: &TakeoverRecord,
    options: &LaterCommits<'_>,
) -> Result<Vec<String>, Failure> {
    if options.force {
        return Ok(Vec::new());
    }
    let names = record.changed(layout).map_err(|error| {
        Failure::system(
            error
                .to_message()
                .hint("to skip the check for new commits, run `ecconfigd takeover --undo --force`"),
        )
    })?;
    if names.is_empty() || options.export.is_some() {
        return Ok(names);
    }
    Err(Failure::usage(
        Message::new(format!(
            "the original lacks the commits made since the takeover in {}",
            names.join(", ")
        ))
        .note("nothing was changed")
        .hint("to save them for svnadmin load, run `ecconfigd takeover --undo --export FILE`"),
    ))
}

fn act_as_service(layout: &Layout) -> Result<Option<ActingAsOwner>, Failure> {
    let Ok(metadata) = layout.repositories().symlink_metadata() else { return Ok(None) };
    files::act_as_owner(&metadata).map_err(Failure::system)
}

/// The new revisions of one subcluster.
struct Dump {
    subcluster: String,
    export: SvnExport,
}

fn write_archive(
    layout: &Layout,
    dumps: Vec<Dump>,
    secrets: Option<SecretsAction>,
    file: AtomicFile,
) -> Result<(), Failure> {
    let mut archive = tar::Builder::new(file);
    let owner = act_as_service(layout)?;
    for dump in dumps {
        export::report(layout, &dump.subcluster, &dump.export, secrets);
        if !dump.export.revisions().is_empty() {
            add_dump(layout, dump, &mut archive)?;
        }
    }
    // The archive is the caller's, and the service user may not be allowed to rename it.
    drop(owner);
    Ok(archive.into_inner().and_then(AtomicFile::commit).map_err(import::Error::Io)?)
}

fn add_dump(
    layout: &Layout,
    Dump { subcluster, export }: Dump,
    archive: &mut tar::Builder<impl Write>,
) -> Result<(), import::Error> {
    let (first, last) = export.revisions().into_inner();
    // A tar header has the size of its file, so the dump cannot be streamed.
    let mut file = BufWriter::new(tempfile::tempfile_in(layout.spool())?);
    export.write(&mut file)?;
    file.rewind()?;
    archive.append_file(format!("{subcluster}.dump"), file.get_mut())?;
    print::line(format_args!(
        "Exported revisions {first} to {last} as {subcluster}.dump in the archive, for `svnadmin load`."
    ));
    Ok(())
}
