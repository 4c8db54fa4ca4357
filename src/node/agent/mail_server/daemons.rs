//! The daemons of a node, each with its own commands.
//!
//! Each service with files is one. The mail server that reads the working copy is another, and comes last. Its commands
//! are those of the services without files and the `ECCFG_` variables. If they reload nothing, they belong to the last
//! service instead.

use std::cell::Cell;
use std::time::Duration;

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_fleet::node::{Daemon, LoadMethod};
use ecconfigd_momentum::assumptions::VERSION_REQUEST;
use ecconfigd_services::{ManagedService, Step};

use super::console::installed_console_command;
use super::reload::{ReloadError, own_reload_command};
use super::shell::{self, NodeCommand, configured_command, has_succeeded};
use super::traffic::around_reload;
use super::{momentum, services};
use crate::{AgentEvent, Context, Error};

/// Overrides the health check command. Set in the process environment or the `environment` file.
pub const HEALTH_VARIABLE: &str = "ECCFG_HEALTH";
/// The command that restarts the mail server. It has no default.
pub const RESTART_VARIABLE: &str = "ECCFG_RESTART";

/// The health checks of all daemons, apart from the console's `version`.
pub fn health_commands(context: Context<'_>) -> Result<Vec<NodeCommand>, Error> {
    let own = configured_command(context, HEALTH_VARIABLE)?;
    Ok(services::for_all(context, Step::Test)?.into_iter().chain(own).collect())
}

/// The commands of one daemon.
#[derive(Default)]
pub struct DaemonCommands {
    /// `None` for the mail server that reads the working copy.
    service: Option<ManagedService>,
    reload: Vec<NodeCommand>,
    restart: Vec<NodeCommand>,
    pub health: Vec<NodeCommand>,
}

impl DaemonCommands {
    fn add_services(
        &mut self,
        context: Context<'_>,
        services: &[&ManagedService],
    ) -> Result<(), Error> {
        self.reload.extend(services::for_some(context, Step::Reload, services)?);
        self.restart.extend(services::for_some(context, Step::Restart, services)?);
        self.health.extend(services::for_some(context, Step::Test, services)?);
        Ok(())
    }
}

/// The daemons of this node, in the order in which they load.
pub struct Daemons<'a> {
    pub(super) context: Context<'a>,
    pub commands: Vec<DaemonCommands>,
    abilities: Vec<Daemon>,
    /// The console's `version`, which is the mail server's health check unless `has_own_health` is set.
    pub(super) version: Option<String>,
    pub(super) has_own_health: bool,
    pub(super) has_loaded: Cell<bool>,
}

impl<'a> Daemons<'a> {
    /// For a node whose updates reload nothing.
    pub fn none(context: Context<'a>) -> Self {
        Self {
            context,
            commands: Vec::new(),
            abilities: Vec::new(),
            version: None,
            has_own_health: false,
            has_loaded: Cell::default(),
        }
    }

    pub fn of(context: Context<'a>) -> Result<Self, Error> {
        let (with_files, others): (Vec<_>, Vec<_>) =
            services::adopted(context)?.into_iter().partition(ManagedService::has_files);
        let mut commands = Vec::new();
        for service in with_files {
            let mut daemon = DaemonCommands::default();
            daemon.add_services(context, &[&service])?;
            commands.push(DaemonCommands { service: Some(service), ..daemon });
        }
        let reload = own_reload_command(context)?;
        if reload.is_some() || others.iter().any(|service| service.has(Step::Reload)) {
            commands.push(DaemonCommands::default());
        }
        let health = configured_command(context, HEALTH_VARIABLE)?;
        let has_own_health = health.is_some();
        if let Some(last) = commands.last_mut() {
            last.add_services(context, &Vec::from_iter(&others))?;
            last.reload.extend(reload);
            last.restart.extend(configured_command(context, RESTART_VARIABLE)?);
            last.health.extend(health);
        }
        let abilities = commands.iter().map(|daemon| Daemon {
            reads_live: daemon.service.is_none(),
            can_restart: !daemon.restart.is_empty(),
        });
        let abilities = abilities.collect();
        let version = installed_console_command(context, VERSION_REQUEST)?;
        Ok(Self { commands, abilities, version, has_own_health, ..Self::none(context) })
    }

    pub fn abilities(&self) -> &[Daemon] {
        &self.abilities
    }

    pub fn has_reader_of_live(&self) -> bool {
        self.abilities.iter().any(|daemon| daemon.reads_live)
    }

    /// Installs the files of those of these daemons that have their own.
    pub fn install(&self, daemons: &[usize]) -> Result<(), Error> {
        let services = daemons.iter().filter_map(|daemon| self.commands[*daemon].service.as_ref());
        let command = services::for_some(self.context, Step::Install, &Vec::from_iter(services))?;
        let result = self.run_all(command.as_slice(), shell::TIMEOUT);
        Ok(result.map_err(ReloadError::Install)?)
    }

    /// Has a daemon load its files. Each reload is killed after `time_limit`.
    pub fn load(
        &self,
        daemon: usize,
        method: LoadMethod,
        time_limit: Duration,
    ) -> Result<(), Box<NodeFailure>> {
        self.has_loaded.set(true);
        let commands = &self.commands[daemon];
        let restart = || {
            self.context.emit(AgentEvent::Restarting(
                commands.service.as_ref().map(|service| &*service.name),
            ));
            self.run_all(&commands.restart, shell::TIMEOUT)
        };
        let load = || match (method, &commands.service) {
            (LoadMethod::Reload, Some(_)) => self.run_all(&commands.reload, time_limit),
            (LoadMethod::Restart, Some(_)) => restart(),
            (LoadMethod::Reload, None) => momentum::reload(self, &commands.reload, time_limit),
            (LoadMethod::Restart, None) => momentum::restart(self.context, restart),
        };
        if daemon + 1 == self.commands.len() { around_reload(self.context, load) } else { load() }
    }

    fn run_all(
        &self,
        commands: &[NodeCommand],
        time_limit: Duration,
    ) -> Result<(), Box<NodeFailure>> {
        commands.iter().try_for_each(|command| {
            let result = command.shell(self.context, time_limit).run(has_succeeded);
            result.map(drop).map_err(|failure| failure.at_stage(FailureStage::Reload))
        })
    }
}
