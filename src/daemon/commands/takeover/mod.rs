//! `ecconfigd takeover`

mod export;
mod forward;
mod plan;
mod undo;

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::package_switch::{self, SwitchStep};
use ecconfigd_base::print;
use ecconfigd_subversion::takeover::TakeoverRecord;
use nix::unistd::geteuid;

use crate::daemon::args::{Args, TakeoverOptions};
use crate::daemon::failure::Failure;
use crate::daemon::start::system_limits;

/// Plans, performs, undoes or finishes the takeover of this host.
///
/// # Errors
/// If a step fails. The message says which of the two servers is in place.
pub(crate) fn run(args: &Args, options: &TakeoverOptions) -> Result<ChangeFlag, Failure> {
    system_limits::set_umask();
    system_limits::raise_descriptors();
    let layout = args.layout();
    if args.root.is_none() && !(geteuid().is_root() && package_switch::is_packaged(&layout)) {
        return Err(Failure::usage(
            "a takeover requires root, and a host on which the package is installed",
        ));
    }
    let _one_at_a_time = if options.dry_run { None } else { Some(lock(&layout)?) };

    // The record exists from the switch until `--finish` or `--undo`.
    let Some(record) = TakeoverRecord::read(&layout)? else {
        return begin(args, &layout, options);
    };
    if options.undo {
        let later_commits = undo::LaterCommits {
            export: options.export.as_deref(),
            secrets: options.secrets,
            force: options.force,
        };
        undo::undo(&layout, record, &later_commits)?;
        return Ok(ChangeFlag::new(true));
    }
    if !record.is_complete || package_switch::is_waiting(&layout) {
        return Err(Failure::usage(
            Message::new("a previous takeover of this host was interrupted")
                .hint("run `ecconfigd takeover --undo`, then start again"),
        ));
    }
    if options.finish {
        finish(&layout, record)?;
        return Ok(ChangeFlag::new(true));
    }
    print::line(
        "This host has already been taken over. Next, run `ecconfigd takeover --finish` or \
         `ecconfigd takeover --undo`.",
    );
    Ok(ChangeFlag::new(false))
}

/// Runs the command on a host that has no takeover in progress.
fn begin(args: &Args, layout: &Layout, options: &TakeoverOptions) -> Result<ChangeFlag, Failure> {
    if options.undo || options.finish {
        return Err(Failure::usage(
            "this host has not been taken over, or the takeover is already finished",
        ));
    }
    let plan = plan::TakeoverPlan::new(layout, options)?;
    if options.dry_run {
        plan.print();
        forward::dry_run(args, &plan, &options.conversion)?;
        return Ok(ChangeFlag::new(false));
    }
    Failure::from_all(plan.obstacles())?;
    forward::take_over(args, &plan, &options.conversion)?;
    Ok(ChangeFlag::new(true))
}

fn lock(layout: &Layout) -> Result<File, Failure> {
    let path = layout.takeover();
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&path);
    let directory = created
        .and_then(|()| File::open(&path))
        .map_err(|error| Failure::cannot_write(&path, &error))?;
    directory.try_lock().map_err(|_| Failure::temporary("another takeover is in progress"))?;
    Ok(directory)
}

fn finish(layout: &Layout, record: TakeoverRecord) -> Result<(), Failure> {
    record.close(layout)?;
    switch(layout, "finish")?;
    print::line(format_args!(
        "Finished the takeover. The original's files remain in {} and {}/*.original until you delete them.",
        layout.takeover().display(),
        layout.state().display()
    ));
    Ok(())
}

/// Runs one step of the package's script that switches between the original's programs and the new ones.
fn switch(layout: &Layout, step: &str) -> Result<(), Failure> {
    SwitchStep::prepare(layout, step).and_then(SwitchStep::run).map_err(Failure::system)
}
