//! `ecconfigd takeover`

mod forward;
mod plan;
mod undo;

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::package_switch::{self, SwitchStep};
use ecconfigd_base::print;
use ecconfigd_git::libgit2;
use ecconfigd_subversion::takeover::TakeoverRecord;
use nix::unistd::geteuid;

use crate::daemon::args::{Args, TakeoverOptions};
use crate::daemon::failure::Failure;
use crate::daemon::start::system_limits;

/// Plans, does, undoes or finishes the takeover of this host.
///
/// # Errors
/// With what has happened, and which of the two servers runs then.
pub(crate) fn run(args: &Args, options: &TakeoverOptions) -> Result<(), Failure> {
    system_limits::set_umask();
    system_limits::raise_descriptors();
    libgit2::configure().map_err(Failure::system)?;
    let layout = args.layout();
    if args.root.is_none() && !(geteuid().is_root() && package_switch::is_packaged(&layout)) {
        return Err(Failure::usage(
            "a takeover is for root, on a host where the package is installed",
        ));
    }
    let _one_at_a_time = (!options.plan).then(|| lock(&layout)).transpose()?;
    match TakeoverRecord::read(&layout)? {
        Some(record) if options.undo => {
            undo::undo(&layout, record, options.export.as_deref(), options.force)
        }
        Some(record) if !record.is_complete || package_switch::is_waiting(&layout) => {
            Err(Failure::usage(
                "a takeover of this host was interrupted: run ecconfigd takeover --undo, and then begin again",
            ))
        }
        Some(record) if options.finish => finish(&layout, record),
        Some(_) => {
            print::line(
                "This host has been taken over. Next: ecconfigd takeover --finish, or --undo.",
            );
            Ok(())
        }
        None if options.undo || options.finish => {
            Err(Failure::usage("there is no takeover on this host, or it is finished"))
        }
        None => {
            let plan = plan::TakeoverPlan::new(&layout, options)?;
            if options.plan {
                plan.print();
                return forward::dry_run(args, &plan, &options.conversion);
            }
            fail_if_any(plan.obstacles())?;
            forward::take_over(args, &plan, &options.conversion)
        }
    }
}

/// Fails with the messages of all these failures, and the exit code of the first.
fn fail_if_any(mut failures: Vec<Failure>) -> Result<(), Failure> {
    failures.dedup_by(|one, other| one.message == other.message);
    let combined = failures.into_iter().reduce(|mut all, next| {
        all.message += &format!("\necconfigd: {}", next.message);
        all
    });
    combined.map_or(Ok(()), Err)
}

fn lock(layout: &Layout) -> Result<File, Failure> {
    let path = layout.takeover();
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&path);
    let directory = made
        .and_then(|()| File::open(&path))
        .map_err(|error| Failure::cannot_write(&path, &error))?;
    directory
        .try_lock()
        .map_err(|_| Failure::temporary("another ecconfigd takeover is at work"))?;
    Ok(directory)
}

fn finish(layout: &Layout, record: TakeoverRecord) -> Result<(), Failure> {
    record.close(layout)?;
    switch(layout, "finish")?;
    print::line(format_args!(
        "The takeover is finished. The original stays in {} and {}/*.original until you delete it.",
        layout.takeover().display(),
        layout.state().display()
    ));
    Ok(())
}

fn switch(layout: &Layout, step: &str) -> Result<(), Failure> {
    SwitchStep::prepare(layout, step).and_then(SwitchStep::run).map_err(Failure::system)
}
