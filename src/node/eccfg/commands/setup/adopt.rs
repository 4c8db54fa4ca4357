//! `eccfg adopt`: has this node manage services that are already running.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use ecconfigd_agent::{fetch_newest, first_contact, known_name, report_status};
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::files::{self, act_as_owner_of};
use ecconfigd_base::message::Message;
use ecconfigd_base::package_switch::SwitchStep;
use ecconfigd_base::print::{printable, shell_quoted};
use ecconfigd_base::secret_path;
use ecconfigd_base::service_files::{APPEND, SHARED, is_within, sources};
use ecconfigd_momentum::assumptions::CONSOLE_PROGRAM;
use ecconfigd_services::{ManagedService, ServiceFiles, Step, host_sources, read_sources};
use ecconfigd_worktree::{FileStatus, Snapshots, TreeId, WorkingCopy, WorkingCopyLock};
use nix::unistd::geteuid;

use crate::Error;
use crate::commands::secret::{current_recipient, encrypt};
use crate::login::LoginAs;
use crate::output::changes::print_file;
use crate::session::Session;

const ENABLE_HELPER: &str = "systemctl --quiet enable --now eccfg-helper.socket";
/// A watch that is already running may be waiting for this command's lock.
const ENABLE_WATCH: &str = "systemctl --quiet disable --now eccfg-pull.timer && \
    systemctl --quiet enable eccfg-watch.service && systemctl --no-block restart eccfg-watch.service";
/// Only Momentum can print its running configuration.
const DISABLE_PUT_RUNNING: &str = "systemctl --quiet disable --now eccfg-put-running.timer";

/// What root has found out and prepared. Nothing on the host has changed yet.
pub struct Adoption {
    /// The names that the services use in `default`, apart from those that were adopted before.
    new_names: Vec<String>,
    /// The host's files of the services for which the working copy has none.
    found: ServiceFiles,
    enable: SwitchStep,
}

/// Runs before the switch to the service user.
pub fn prepare(session: &Session, names: &[String]) -> Result<Adoption, Error> {
    let layout = &session.layout;
    if !geteuid().is_root() || session.options.working_copy.is_some() {
        return Err(Error::refused("only root can adopt a service, and only without --wc", []));
    }
    let tree = layout.working_copy();
    if !tree.exists() {
        return Err(Error::refused("this host is not a node yet", ["run `eccfg bootstrap` first"]));
    }
    let directory = quoted(&layout.adopted_services());
    let mut commands = vec![format!("umask 022 && mkdir -p {directory}")];
    let mut new_names = Vec::new();
    let mut found = ServiceFiles::default();
    for name in names {
        let file = description(session, name)?;
        let service = ManagedService::load(layout, &file).map_err(Error::Refused)?;
        commands.push(format!("ln -sf {} {directory}", quoted(&file)));
        let existing = {
            let _acting = act_as_owner_of(&tree).map_err(Error::file(&tree))?;
            let node = known_name(session.agent())?.unwrap_or_default();
            read_sources(&tree, &node, std::slice::from_ref(&service)).map_err(Error::Refused)?
        };
        let has_files = existing.has_files_of(&service);
        if has_files && layout.adopted_services().join(format!("{name}.conf")).exists() {
            continue;
        }
        ensure_running(&service)?;
        if !has_files {
            found.0.extend(host_sources(&service, &existing).map_err(Error::Refused)?.0);
        }
        new_names.extend(service.installed_names());
        // What an earlier adoption has recorded is out of date.
        commands.push(format!("find {} -maxdepth 1 -type f -delete", quoted(&service.state)));
    }
    ManagedService::adopted(layout).map_err(Error::Refused)?.iter().try_for_each(ensure_running)?;
    if layout.has_systemd() {
        commands.push(ENABLE_HELPER.to_owned());
        if !new_names.is_empty() {
            commands.push(ENABLE_WATCH.to_owned());
            if !layout.programs().join(CONSOLE_PROGRAM).exists() {
                commands.push(DISABLE_PUT_RUNNING.to_owned());
            }
        }
    }
    let enable =
        SwitchStep::spawn(&commands.join(" && ")).map_err(|error| Error::refused(error, []))?;
    Ok(Adoption { new_names, found, enable })
}

fn ensure_running(service: &ManagedService) -> Result<(), Error> {
    let note = "the services must be running, because their files become the node's only snapshot";
    service.run(Step::Test).map(drop).map_err(|error| Error::Refused(error.note(note)))
}

fn quoted(path: &Path) -> String {
    shell_quoted(path.as_os_str().as_bytes())
}

/// The site's own description takes precedence over the package's.
fn description(session: &Session, name: &str) -> Result<PathBuf, Error> {
    let own = session.layout.adopted_services().with_file_name(format!("{name}.conf"));
    let packaged = session.layout.packaged_services();
    if !own.exists() {
        super::packaged::install_missing(&session.layout)?;
    }
    let files = [own.clone(), packaged.join(format!("{name}.conf"))];
    files.into_iter().find(|file| !name.contains('/') && file.exists()).ok_or_else(|| {
        Error::refused(
            format!("no description of the service {name:?}"),
            [
                &*format!("to list those of the package, run `ls {}`", packaged.display()),
                &*format!("to write {}, see /usr/share/doc/ecconfigd/services.md", own.display()),
            ],
        )
    })
}

pub fn run(session: &Session, adoption: Adoption, result: &mut FilesResult) -> Result<(), Error> {
    let Adoption { new_names, found, enable } = adoption;
    // These wait for a server or a person, so they come before the lock. The node needs it to revert a change.
    if !found.0.is_empty() {
        ensure_first_node(session, &session.working_copy()?, &found)?;
    }
    let mut recipient = None;
    if found.0.values().any(|source| source.is_secret) {
        let working_copy = session.working_copy()?;
        let checkout = working_copy.own_checkout();
        let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
        recipient =
            Some(current_recipient(&mut remote, &checkout.subcluster, &mut result.changed)?);
    }
    confirm_missing_additions(session, &session.working_copy()?, &new_names)?;

    let (lock, mut working_copy) = session.lock_working_copy()?;
    // With no files for a service, the helper gives the host its own. So such a tree is what the node is running.
    let mut snapshot = None;
    if !new_names.is_empty() {
        remove_files(session, &mut working_copy, &lock, &new_names)?;
        snapshot = Some(first_snapshot(&mut working_copy, &lock)?);
    }
    result.changed.mark();
    enable
        .run()
        .map_err(|_| Error::refused("cannot enable the helper (see the output above)", []))?;
    if !new_names.is_empty() {
        let commits = Vec::from_iter(working_copy.heads()?.into_iter().flatten());
        first_contact(session.agent(), &mut working_copy, &lock, snapshot, &commits)?;
        // The servers would otherwise validate the commit of these files as Momentum's configuration.
        report_status(session.agent(), &working_copy)?;
    }

    for (name, source) in &found.0 {
        let path = format!("{SHARED}/{name}");
        let content = &source.content.0;
        if let Some(recipient) = recipient.as_ref().filter(|_| source.is_secret) {
            let path = path.as_bytes();
            let ciphertext = encrypt(recipient, path, content)?;
            working_copy.editor(&lock).write_encrypted(
                path,
                ciphertext.as_bytes(),
                Some(content),
            )?;
            print_file(session.output, FileStatus::Added, &secret_path::encrypted(path), result);
        } else {
            // The node uploads the changes to tracked files as drift, and nobody has looked for passwords in these yet.
            let file = working_copy.paths.tree.join(&path);
            let mode = if source.is_executable { 0o755 } else { 0o644 };
            let created = fs::create_dir_all(file.parent().unwrap_or(&file));
            created
                .and_then(|()| files::replace(&file, content, mode, None))
                .map_err(Error::file(&file))?;
            print_file(session.output, FileStatus::Unknown, path.as_bytes(), result);
        }
    }
    session.output.note(outcome(&new_names, &found));
    Ok(())
}

/// Fails if the working copy lacks the services' files only because their rollout has not reached this node.
fn ensure_first_node(
    session: &Session,
    working_copy: &WorkingCopy,
    found: &ServiceFiles,
) -> Result<(), Error> {
    let checkout = working_copy.own_checkout();
    let mut remote = session.connect(working_copy, checkout, LoginAs::Reader)?;
    let newest = checkout
        .files(fetch_newest(session.agent(), &mut remote, working_copy)?.first().copied())?;
    let paths = newest.keys().filter_map(|path| str::from_utf8(path).ok());
    let names = Vec::from_iter(found.0.keys().cloned());
    match sources(paths, SHARED, &names).keys().next() {
        None => Ok(()),
        Some(name) => Err(Error::refused(
            format!("{SHARED}/{name} has been committed, but has not reached this node"),
            ["run `eccfg rollout wait && eccfg pull`, and then adopt the service again"],
        )),
    }
}

/// Warns if other nodes append their own values to a file, because this host is about to lose its own.
fn confirm_missing_additions(
    session: &Session,
    working_copy: &WorkingCopy,
    names: &[String],
) -> Result<(), Error> {
    let node = known_name(session.agent())?.unwrap_or_default();
    let files = working_copy.tracked_files()?;
    let paths = || files.iter().filter_map(|path| str::from_utf8(path).ok());
    let own = sources(paths(), &node, names);
    let is_missing = |path: &&str| {
        let directory = path.split('/').next().unwrap_or_default();
        let mut others = sources([*path], directory, names).into_keys();
        let is_only_shared = |name| {
            own.get(name).is_some_and(|parts| parts.iter().all(|part| is_within(part, SHARED)))
        };
        directory != SHARED && path.contains(APPEND) && others.any(is_only_shared)
    };
    let Some(path) = paths().find(is_missing) else { return Ok(()) };
    session.output.warn(
        Message::new(format!(
            "there is {}, but {node} has no such file",
            printable(path.as_bytes())
        ))
        .note("this host's own values, such as its name and domains, will be replaced")
        .hint(format!(
            "to keep them, first commit them to the same file in {node}/, and run `eccfg pull`"
        )),
    );
    session.output.confirm_on_terminal("Adopt it anyway?")
}

fn remove_files(
    session: &Session,
    working_copy: &mut WorkingCopy,
    lock: &WorkingCopyLock,
    names: &[String],
) -> Result<(), Error> {
    let node = known_name(session.agent())?.unwrap_or_default();
    let is_used =
        |path: &[u8]| !sources([&*String::from_utf8_lossy(path)], &node, names).is_empty();
    let changes = working_copy.changes()?;
    if let Some(path) =
        changes.iter().map(|change| working_copy.path_of(change)).find(|path| is_used(path))
    {
        return Err(Error::refused(
            format!("{} has uncommitted changes", printable(&path)),
            ["commit or remove them first"],
        ));
    }
    Ok(working_copy.check_out_without(lock, is_used)?)
}

/// Without this snapshot, the node could not revert the first change to the services.
fn first_snapshot(working_copy: &mut WorkingCopy, lock: &WorkingCopyLock) -> Result<TreeId, Error> {
    Snapshots::of(working_copy, lock)?.take()?.ok_or_else(|| {
        let tree = working_copy.paths.tree.display();
        Error::refused(
            Message::new(format!("cannot take a snapshot while a file in {tree} is being edited"))
                .note("no service was adopted"),
            ["when the edit is finished, run `eccfg pull`, and then adopt the service again"],
        )
    })
}

fn outcome(new_names: &[String], found: &ServiceFiles) -> Message {
    if new_names.is_empty() {
        return Message::new(
            "ecuser can have root run the commands of these services, and no files were copied",
        );
    }
    let grant = Message::new(
        "ecuser, and whoever can commit these services' files, can now become root on this node",
    )
    .detail("such files can name programs to run");
    if found.0.is_empty() {
        grant.hint("to install the repository's files and see the result, run `eccfg pull`")
    } else {
        grant.hint("if a file marked ? has a password, run `eccfg secret add FILE`").hint(
            "to deploy the files, run `eccfg commit --add-all --message 'Adopt the configuration'`",
        )
    }
}
