//! Runs the `prepare` and `check` commands in a mount namespace, in which the new files are already at their paths.
//!
//! So a daemon's own checker needs no option for another directory, and follows absolute paths to the new files. The
//! running daemon sees none of this, and it needs no disk space.

use std::path::Path;
use std::{fs, thread};

use ecconfigd_base::files::opened_path;
use ecconfigd_base::message::Message;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use crate::files::{Places, file_error};
use crate::plan::InstallPlan;
use crate::service::{ManagedService, Step, lines};

const NONE: Option<&str> = None;

/// Runs these steps for each service, and adds the generated files and the warnings to its plan.
pub fn run(plans: &mut [(&ManagedService, InstallPlan)], steps: &[Step]) -> Result<(), Message> {
    // Without files in the repository, the host gets its own back, which it has run with.
    let mut plans =
        Vec::from_iter(plans.iter_mut().filter(|(_, plan)| !plan.wanted.files.is_empty()));
    if !plans.iter().any(|(service, _)| steps.iter().any(|step| service.has(*step))) {
        return Ok(());
    }
    // The namespace belongs to this thread, and ends with it.
    let staged = || {
        let flags = MsFlags::MS_REC | MsFlags::MS_SLAVE;
        unshare(CloneFlags::CLONE_FS | CloneFlags::CLONE_NEWNS)
            .and_then(|()| mount(NONE, "/", NONE, flags, NONE))
            .map_err(|errno| format!("cannot create a mount namespace: {}", errno.desc()))?;
        // All are mounted first, because one service may read the files of another.
        let stages = plans.iter().map(|(service, plan)| mount_files(service, plan));
        let stages: Vec<Places> = stages.collect::<Result<_, _>>()?;
        for ((service, plan), stage) in plans.iter_mut().zip(stages) {
            let files = plan.wanted.files.iter().filter(|(_, entry)| !entry.is_directory());
            let names = String::from_iter(files.map(|(name, _)| format!("{name}\n")));
            for &step in steps {
                let (output, _) = service.run_in(step, &service.state.join("stage"), &names)?;
                if step == Step::Prepare {
                    plan.warnings = lines(&output).map(str::to_owned).collect();
                    plan.add_prepared(stage.read_all()?);
                }
            }
        }
        Ok(())
    };
    let result = thread::scope(|scope| scope.spawn(staged).join());
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn mount_files(service: &ManagedService, plan: &InstallPlan) -> Result<Places, Message> {
    let directory = service.state.join("stage");
    service.create_state()?;
    fs::create_dir_all(&directory).map_err(file_error("create", &directory))?;
    mount(Some("tmpfs"), &directory, Some("tmpfs"), MsFlags::MS_NOSUID, Some("mode=700"))
        .map_err(mount_error(&directory))?;

    let stage = service.places.below(&directory);
    stage.write_all(plan.after.iter())?;
    for top in stage.0.keys() {
        let Some(entry) = stage.read(top)? else { continue };
        // A mount needs a target. An empty directory means nothing to a daemon, but an empty file might.
        if entry.is_directory() && !plan.before.contains_key(top) {
            service.places.write_all([(top, &entry)].into_iter())?;
        }
        if let (Some(source), Some(target)) =
            (stage.open_target(top), service.places.open_target(top))
        {
            mount(Some(&opened_path(&source)), &opened_path(&target), NONE, MsFlags::MS_BIND, NONE)
                .map_err(mount_error(&service.places.path(top)))?;
        }
    }
    Ok(stage)
}

fn mount_error(target: &Path) -> impl FnOnce(nix::Error) -> Message {
    move |errno| file_error("mount", target)(errno.into())
}
