//! What root does for a request of the node.

use std::fs::File;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::service_files::is_ignored;
use serde::{Deserialize, Serialize};

use crate::copies::Copies;
use crate::files::file_error;
use crate::install::{OWN_FILES, RECORD, drift, install, load, store};
use crate::plan::{InstallPlan, InstallRecord, OwnFiles, Wanted};
use crate::service::{ManagedService, Step};
use crate::sources::ServiceFiles;
use crate::stage;

/// The size of a [`HelperRequest`] as JSON, in bytes.
pub const MAX_REQUEST: u64 = 512 << 20;
const MAX_LISTED_WARNINGS: usize = 10;

/// A request to the privileged helper. The sender is not trusted.
#[derive(Debug, Serialize, Deserialize)]
pub struct HelperRequest {
    /// The command to run for each service.
    pub step: Step,
    /// The names of the services. All if it is empty.
    #[serde(default)]
    pub services: Vec<String>,
    /// The files, for a step that checks or loads them.
    pub sources: ServiceFiles,
}

/// Carries out a request, and returns the text to print.
pub fn serve(layout: &Layout, request: &HelperRequest) -> Result<String, Message> {
    let HelperRequest { step, services, sources } = request;
    let services = ManagedService::select(layout, services)?;
    let is_invalid = |name: &&String| {
        is_ignored(name) || name.split('/').any(str::is_empty) || name.contains(char::is_control)
    };
    if let Some(name) = sources.0.keys().find(is_invalid) {
        return Err(format!("invalid file name {name:?}").into());
    }
    match step {
        Step::Adopt | Step::Prepare => Err(format!("the helper has no action {step}").into()),
        Step::Check | Step::Install | Step::Reload | Step::Restart => {
            // The node may have given up on an earlier request that is still running. Only root can open this lock.
            services.iter().try_for_each(ManagedService::create_state)?;
            let directory = layout.service_state();
            let lock = File::open(&directory).and_then(|lock| lock.lock().map(|()| lock));
            let _lock = lock.map_err(file_error("lock", &directory))?;
            match step {
                Step::Check => check(&services, sources)?,
                _ => load_all(&services, sources, *step)?,
            }
            Ok(String::new())
        }
        Step::Test => test(&services),
        Step::Listeners => services.iter().map(|service| service.run(*step)).collect(),
        // The counters of two services would count the same mail twice.
        Step::Metrics => services
            .iter()
            .filter(|service| service.has(*step))
            .take(1)
            .map(|service| service.run(*step))
            .collect(),
    }
}

/// Plans the installation, unless the host already has these files.
fn plan(service: &ManagedService, sources: &ServiceFiles) -> Result<Option<InstallPlan>, Message> {
    let wanted = Wanted::new(service, sources)?;
    let mut record: InstallRecord = load(service, RECORD)?;
    // Root may have taken a place out of the description.
    record.installed.retain(|name, _| service.places.has(name));
    if record.is_complete()
        && record.wanted == wanted.digests()
        && drift(service, &record).is_empty()
    {
        return Ok(None);
    }
    let mut own: OwnFiles = load(service, OWN_FILES)?;
    own.retain(|name, _| service.places.has(name));
    Ok(Some(InstallPlan::new(
        wanted,
        sources.local_files(service),
        record,
        own,
        service.places.read_all()?,
    )))
}

fn check(services: &[ManagedService], sources: &ServiceFiles) -> Result<(), Message> {
    let mut plans = Vec::new();
    for service in services {
        plans.extend(plan(service, sources)?.map(|plan| (service, plan)));
    }
    stage::run(&mut plans, &[Step::Prepare, Step::Check])?;
    for (service, plan) in &plans {
        // Only the first snapshot may do that, because the host's own files may be a distribution's defaults.
        if plan.wanted.files.is_empty() && !plan.record.installed.is_empty() {
            let name = &service.name;
            return Err(Message::new(format!("all files of {name} have been deleted")).hint(
                format!(
                    "to stop managing it, run `rm /etc/eccfg/services/{name}.conf` on each node"
                ),
            ));
        }
        let list = service.list_name("warnings");
        let warnings = plan.new_warnings(&sources.text(&list));
        if !warnings.is_empty() {
            return Err(Message::new(format!("the files of {} cause new warnings", service.name))
                .quote(warnings.into_iter().take(MAX_LISTED_WARNINGS))
                .hint(format!("to accept a warning, add its text to default/{list}")));
        }
    }
    services
        .iter()
        .filter(|service| !service.has_files())
        .try_for_each(|service| service.run(Step::Check).map(drop))
}

/// Installs the files of all services before any of them loads its own. One failure must not keep the others from their
/// files, which may be those of a revert.
fn load_all(
    services: &[ManagedService],
    sources: &ServiceFiles,
    step: Step,
) -> Result<(), Message> {
    let installed = Vec::from_iter(services.iter().map(|service| install_one(service, sources)));
    let results = services
        .iter()
        .zip(installed)
        .map(|(service, installed)| installed.and_then(|()| load_one(service, step)));
    let failures = results.filter_map(Result::err);
    failures.reduce(|first, next| first.detail(next.to_cause())).map_or(Ok(()), Err)
}

fn install_one(service: &ManagedService, sources: &ServiceFiles) -> Result<(), Message> {
    let Some(mut plan) = plan(service, sources)? else { return Ok(()) };
    let Some(prepared) = Copies::of(&service.places).prepared(&plan) else {
        let mut plans = [(service, plan)];
        stage::run(&mut plans, &[Step::Prepare])?;
        return install(service, &plans[0].1);
    };
    plan.add_prepared(prepared);
    install(service, &plan)
}

/// Leaves a service alone if it works, and has loaded its files.
fn load_one(service: &ManagedService, step: Step) -> Result<(), Message> {
    let record: InstallRecord = load(service, RECORD)?;
    let can_restart = step == Step::Restart && service.has(Step::Restart);
    // Without a test, only a restart assumes the worst.
    let is_failing =
        || if service.has(Step::Test) { service.run(Step::Test).is_err() } else { can_restart };
    if step == Step::Install || !record.needs_load && service.has_files() && !is_failing() {
        return Ok(());
    }
    service.run(if can_restart { Step::Restart } else { Step::Reload })?;
    if record.needs_load {
        store(service, RECORD, &InstallRecord { needs_load: false, ..record })?;
    }
    Ok(())
}

/// Prints drift in the format of `ECCFG_HEALTH`.
fn test(services: &[ManagedService]) -> Result<String, Message> {
    let mut output = String::new();
    for service in services {
        service.run(Step::Test)?;
        for path in drift(service, &load(service, RECORD)?) {
            output += &format!("drift: {}\n", path.display());
        }
    }
    Ok(output)
}
