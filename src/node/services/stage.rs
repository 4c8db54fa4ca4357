//! Runs the `prepare` and `check` commands in a mount namespace, in which the new files are already at their paths.
//!
//! So a daemon's own checker needs no option for another directory, and follows absolute paths to the new files. The
//! running daemon sees none of this, and it needs no disk space.

use std::path::Path;
use std::{fs, thread};

use ecconfigd_base::message::Message;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use crate::files::{NewFile, Places, file_error};
use crate::plan::Plan;
use crate::service::{Service, Step, lines};

/// Runs these steps for each service, and adds the generated files and the warnings to its plan.
pub fn run(plans: &mut [(&Service, Plan)], steps: &[Step]) -> Result<(), Message> {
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
            .and_then(|()| mount(None::<&str>, "/", None::<&str>, flags, None::<&str>))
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

fn mount_files(service: &Service, plan: &Plan) -> Result<Places, Message> {
    let mount_at = |source: &Path, target: &Path, flags| {
        mount(Some(source), target, Some("tmpfs"), flags, Some("mode=700"))
            .map_err(|errno| file_error("mount", target)(errno.into()))
    };
    let directory = service.state.join("stage");
    service.create_state()?;
    fs::create_dir_all(&directory).map_err(file_error("create", &directory))?;
    mount_at(Path::new("tmpfs"), &directory, MsFlags::MS_NOSUID)?;

    let stage =
        Places(service.places.0.keys().map(|top| (top.clone(), directory.join(top))).collect());
    for (name, entry) in &plan.after {
        stage.write(name, entry)?.map(NewFile::commit).transpose()?;
    }
    for (top, source) in &stage.0 {
        let Some(entry) = stage.read(top)? else { continue };
        // A mount needs a target. An empty directory means nothing to a daemon, but an empty file might.
        if entry.is_directory() && !plan.before.contains_key(top) {
            service.places.write(top, &entry)?;
        }
        if !source.is_symlink() && service.places.path(top).exists() {
            mount_at(source, &service.places.path(top), MsFlags::MS_BIND)?;
        }
    }
    Ok(stage)
}
