//! The description of a service, which `docs/services.md` documents.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use ecconfigd_base::files::{if_present, is_controlled_by_root};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::process::close_files_on_exec;
use ecconfigd_base::service_files::is_ignored;
use rustix::fs::{MemfdFlags, memfd_create};
use serde::{Deserialize, Serialize};

use crate::files::{Places, file_error};

/// A command that runs longer is killed, so that it cannot keep the lock from a revert.
const TIMEOUT_SECONDS: &str = "45";
/// The exit status of `timeout` if that time is up.
const TIMED_OUT: i32 = 124;
const MAX_OUTPUT: u64 = 16 << 20;
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A command in a description.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::EnumString,
)]
#[strum(serialize_all = "lowercase")]
#[expect(missing_docs, reason = "docs/services.md describes each")]
pub enum Step {
    Adopt,
    Prepare,
    Check,
    /// An action of the helper, for which a description has no command.
    Install,
    Reload,
    Restart,
    Test,
    Listeners,
    Metrics,
}

impl Step {
    /// Whether the helper needs the node's files for it.
    pub fn needs_files(self) -> bool {
        matches!(self, Self::Check | Self::Install | Self::Reload | Self::Restart)
    }
}

/// A daemon whose files the node installs, or that it may restart.
#[derive(Debug, Default)]
pub struct ManagedService {
    /// The name of its description, without `.conf`.
    pub name: String,
    pub(crate) places: Places,
    /// `MODE OWNER:GROUP` of a secret that has no line of its own.
    pub(crate) secrets: Option<String>,
    /// Lines in the format of `NAME.permissions`.
    pub(crate) permissions: String,
    commands: BTreeMap<Step, String>,
    /// The directory of `--root`, and that of the packaged scripts.
    root: PathBuf,
    scripts: PathBuf,
    /// Root's private directory for this service.
    pub state: PathBuf,
}

impl ManagedService {
    /// The services that root has adopted on this node, in the order of their names. A mail server comes last, because
    /// it needs its filters.
    pub fn adopted(layout: &Layout) -> Result<Vec<Self>, Message> {
        let directory = layout.adopted_services();
        let list = || fs::read_dir(&directory)?.map(|entry| Ok(entry?.path())).collect();
        let mut files: Vec<PathBuf> =
            if_present(list()).map_err(file_error("read", &directory))?.unwrap_or_default();
        files.retain(|file| file.extension().is_some_and(|extension| extension == "conf"));
        files.sort();
        let services = files.iter().map(|file| Self::load(layout, file));
        let mut services: Vec<Self> = services.collect::<Result<_, _>>()?;
        services.sort_by_key(|service| service.has(Step::Listeners));
        Ok(services)
    }

    /// The adopted services with these names, or all if there are none.
    pub fn select(layout: &Layout, names: &[String]) -> Result<Vec<Self>, Message> {
        let mut services = Self::adopted(layout)?;
        if let Some(name) =
            names.iter().find(|name| services.iter().all(|service| service.name != **name))
        {
            return Err(format!("this node has no service {name:?}").into());
        }
        services.retain(|service| names.is_empty() || names.contains(&service.name));
        Ok(services)
    }

    /// Reads a description.
    ///
    /// # Errors
    /// If it is invalid, or if a user other than root could change it, and so become root.
    pub fn load(layout: &Layout, file: &Path) -> Result<Self, Message> {
        let text = fs::read_to_string(file).map_err(file_error("read", file))?;
        if layout.is_system() && !is_controlled_by_root(file).unwrap_or(false) {
            return Err(Message::new(format!(
                "users other than root can change {}",
                file.display()
            ))
            .hint(format!("to see the owners and modes, run `namei -l {}`", file.display())));
        }
        let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let mut service = Self {
            root: layout.root().to_owned(),
            scripts: layout.packaged_services(),
            state: layout.service_state().join(&name),
            name,
            ..Self::default()
        };
        let invalid = |problem: String| {
            Message::new(format!("invalid service description {}", file.display()))
                .detail(problem)
                .hint("see /usr/share/doc/ecconfigd/services.md")
        };
        for line in lines(&text) {
            service.add_line(line).map_err(|problem| invalid(format!("{problem}: {line}")))?;
        }
        if service.has_files() && !service.has(Step::Reload) {
            return Err(invalid("`files` requires `reload`".to_owned()));
        }
        Ok(service)
    }

    fn add_line(&mut self, line: &str) -> Result<(), &'static str> {
        let (key, value) = line.split_once('=').ok_or("expected KEY = VALUE")?;
        let value = value.trim();
        match key.trim() {
            "files" => {
                let (name, path) = value.split_once([' ', '\t']).ok_or("expected NAME PATH")?;
                let path = path.trim().strip_prefix('/').ok_or("the path must be absolute")?;
                if name.contains('/') || is_ignored(name) {
                    return Err("the name must be that of a file or directory in `default`");
                }
                if self.places.0.insert(name.to_owned(), self.root.join(path)).is_some() {
                    return Err("duplicate name");
                }
            }
            "secrets" => self.secrets = Some(value.to_owned()),
            "permissions" => self.permissions += &format!("{value}\n"),
            key => {
                let step =
                    key.parse().ok().filter(|step| *step != Step::Install).ok_or("unknown key")?;
                if self.commands.insert(step, value.to_owned()).is_some() {
                    return Err("duplicate key");
                }
            }
        }
        Ok(())
    }

    /// Whether the description has this command.
    pub fn has(&self, step: Step) -> bool {
        self.commands.contains_key(&step)
    }

    /// Whether the helper does anything for it in this step. It checks, installs and compares files by itself.
    pub fn takes_part(&self, step: Step) -> bool {
        self.has(step)
            || self.has_files() && matches!(step, Step::Check | Step::Install | Step::Test)
    }

    /// Whether anything is installed for it. If not, it reads the working copy itself, as Momentum does.
    pub fn has_files(&self) -> bool {
        !self.places.0.is_empty()
    }

    /// The files and directories of `default` that are installed.
    pub fn installed_names(&self) -> Vec<String> {
        self.places.0.keys().cloned().collect()
    }

    /// The same, and the lists that control their installation.
    pub fn names(&self) -> Vec<String> {
        let lists = ["permissions", "local", "warnings"].map(|list| self.list_name(list));
        self.places.0.keys().cloned().chain(lists).filter(|_| self.has_files()).collect()
    }

    pub(crate) fn list_name(&self, list: &str) -> String {
        format!("{}.{list}", self.name)
    }

    pub(crate) fn create_state(&self) -> Result<(), Message> {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.state);
        created.map_err(file_error("create", &self.state))
    }

    /// Runs a command, and returns its standard output. A missing command succeeds.
    pub fn run(&self, step: Step) -> Result<String, Message> {
        Ok(self.run_in(step, Path::new("/"), "")?.0)
    }

    /// Returns standard output and standard error.
    pub(crate) fn run_in(
        &self,
        step: Step,
        directory: &Path,
        input: &str,
    ) -> Result<(String, String), Message> {
        self.create_state()?;
        let Some(line) = self.commands.get(&step) else { return Ok(Default::default()) };
        let failed = Message::new(format!("the {step} command of {} failed", self.name));
        let (code, stdout, stderr) =
            self.spawn(line, directory, input).map_err(|error| failed.clone().because(error))?;
        match code {
            Some(0) => Ok((stdout, stderr)),
            Some(TIMED_OUT) => Err(failed.detail(format!("timed out after {TIMEOUT_SECONDS} s"))),
            _ => Err(failed.quote([stderr, stdout])),
        }
    }

    /// Uses files in memory, because a daemon that the command starts would keep a pipe open.
    fn spawn(
        &self,
        line: &str,
        directory: &Path,
        input: &str,
    ) -> io::Result<(Option<i32>, String, String)> {
        let create = || memfd_create("eccfg", MemfdFlags::CLOEXEC).map(File::from);
        let mut stdin = create()?;
        let stdout = create()?;
        let stderr = create()?;
        stdin.write_all(input.as_bytes())?;
        stdin.rewind()?;

        close_files_on_exec();
        let mut command = Command::new("timeout");
        command.args(["-k", "5", TIMEOUT_SECONDS, "/bin/sh", "-c", &format!("umask 022; {line}")]);
        command.env_clear().env("PATH", format!("{PATH}:{}", self.scripts.display()));
        command.env("ECCFG_ROOT", self.root.to_string_lossy().trim_end_matches('/'));
        command.env("ECCFG_STATE", &self.state).current_dir(directory);
        command.stdin(stdin).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
        Ok((command.status()?.code(), read_output(stdout)?, read_output(stderr)?))
    }
}

fn read_output(mut file: File) -> io::Result<String> {
    let mut output = Vec::new();
    file.rewind()?;
    file.take(MAX_OUTPUT).read_to_end(&mut output)?;
    Ok(String::from_utf8_lossy(&output).into_owned())
}

/// The lines of a description or a list, without comments and blank lines.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_descriptions_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("mail.conf");
        for (text, problem) in [
            ("reload", "expected KEY = VALUE"),
            ("relaod = true", "unknown key: relaod"),
            ("test = true\ntest = false", "duplicate key"),
            ("files = mail", "expected NAME PATH"),
            ("files = mail etc/mail", "must be absolute"),
            ("files = .. /etc/mail", "the name must be"),
            ("files = mail/a /etc/mail", "the name must be"),
            ("files = mail /etc/mail", "requires `reload`"),
        ] {
            fs::write(&file, text).unwrap();
            let error =
                ManagedService::load(&Layout::new(directory.path()), &file).unwrap_err().text();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }

    #[test]
    fn description_that_others_can_change_is_rejected() {
        use std::os::unix::fs::PermissionsExt;
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_permissions(fs::Permissions::from_mode(0o666)).unwrap();
        let error = ManagedService::load(&Layout::new("/"), file.path()).unwrap_err().text();
        assert!(error.contains("users other than root"), "{error}");
    }
}
