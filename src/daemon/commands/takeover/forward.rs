//! The steps of a takeover. The original is not modified until it is stopped, and is restored if a later step fails.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files::Owner;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use ecconfigd_changes::{ConfigStore, prepare};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository as repository;
use ecconfigd_repository::SubclusterName;
use ecconfigd_state::{Operation, SubclusterChange};
use ecconfigd_subversion::import::{AuthorMap, DumpSource, ImportSettings};
use ecconfigd_subversion::takeover::{OriginalRepository, OriginalSite, Staging, TakeoverRecord};
use ecconfigd_tls as tls;
use nix::unistd::geteuid;

use super::plan::TakeoverPlan;
use super::{switch, undo};
use crate::daemon::args::{Args, ConversionOptions};
use crate::daemon::commands::import_svn;
use crate::daemon::failure::Failure;
use crate::daemon::start::first_start;

/// Performs the six steps that [`TakeoverPlan::print`] describes.
pub(super) fn take_over(
    args: &Args,
    plan: &TakeoverPlan<'_>,
    options: &ConversionOptions,
) -> Result<(), Failure> {
    let layout = plan.layout;
    plan.print_cost();
    print::line(format_args!("1. Backing up into {}", plan.backup().display()));
    back_up(plan).map_err(|error| Failure::cannot_write(&plan.backup(), &error))?;
    let prepared = if plan.site.repositories.is_empty() {
        None
    } else {
        let prepared = prepare(args, plan, options)
            .map_err(|failure| with_note(failure, "the original was not modified"))?;
        Some(prepared)
    };

    print::line("4. Stopping the original");
    if let Err(failure) = switch_over(plan, prepared) {
        return Err(roll_back(layout, failure));
    }

    plan.print_not_migrated();
    print::line(
        "Takeover complete. You can revert it with `ecconfigd takeover --undo` until you run `ecconfigd \
         takeover --finish`.",
    );
    if let Ok(fingerprint) = tls::fingerprint(&layout.certificates()) {
        print::line(format_args!(
            "Next, run this on each node: /usr/lib/ecconfigd/eccfg takeover --fingerprint {fingerprint}"
        ));
    }
    Ok(())
}

/// Restores the original after `failure`, and adds to the message whether that worked.
fn roll_back(layout: &Layout, failure: Failure) -> Failure {
    let restored = match TakeoverRecord::read(layout) {
        Ok(Some(record)) => undo::undo(layout, record, &undo::LaterCommits::default()),
        Ok(None) => switch(layout, "start-original"),
        Err(error) => Err(error.into()),
    };
    match restored {
        Ok(()) => with_note(failure, "the original was restored"),
        Err(other) => {
            let note = format!("the original could NOT be restored: {}", other.message.one_line());
            let mut failure = with_note(failure, &note);
            failure.message =
                failure.message.hint("to restore it, run `ecconfigd takeover --undo`");
            failure
        }
    }
}

/// Builds the new server's data in a staging directory, while the original keeps serving.
fn prepare<'a>(
    args: &Args,
    plan: &'a TakeoverPlan<'a>,
    options: &'a ConversionOptions,
) -> Result<Prepared<'a>, Failure> {
    let authors = import_svn::authors(options)?;
    first_start::create_state(plan.layout)?;
    let mut prepared = Prepared::new(args, plan, &plan.layout.state(), authors, &options.running)?;
    print::line("2. Importing");
    for repository in &plan.site.repositories {
        prepared.imported.push(prepared.import(repository, "imported")?);
    }
    print::line("3. Migrating accounts, permissions, key and certificate");
    let certificate = prepared.write_credentials()?;
    plan.print_rights();
    print::line(format_args!("     {certificate}"));
    Ok(prepared)
}

/// Runs every step that does not stop or change the original, and discards the results. Continues after an error, so
/// that a single run reports every error.
pub(super) fn dry_run(
    args: &Args,
    plan: &TakeoverPlan<'_>,
    options: &ConversionOptions,
) -> Result<(), Failure> {
    print::line("\nDry run of the backup and the import:");
    let mut failures = plan.obstacles();
    let backup = write_backup(plan, &mut io::sink());
    failures.extend(backup.err().map(|error| Failure::cannot_write(&plan.backup(), &error)));
    if !plan.site.repositories.is_empty() {
        let tried = try_preparing(args, plan, options, &mut failures);
        failures.extend(tried.err());
    }
    print::line(if failures.is_empty() {
        "Nothing was changed. To take over, run this command without --dry-run."
    } else {
        "Nothing was changed. These errors would stop the takeover:"
    });
    Failure::from_all(failures)
}

/// Like [`prepare`], in a temporary directory. Errors after which it can continue are added to `failures`.
fn try_preparing(
    args: &Args,
    plan: &TakeoverPlan<'_>,
    options: &ConversionOptions,
    failures: &mut Vec<Failure>,
) -> Result<(), Failure> {
    let authors = import_svn::authors(options).unwrap_or_else(|failure| {
        failures.push(failure);
        AuthorMap::default()
    });
    let create = || {
        let directory = tempfile::tempdir()?;
        // The service user must be able to reach its own subdirectory.
        fs::set_permissions(&directory, Permissions::from_mode(0o711)).map(|()| directory)
    };
    let directory =
        create().map_err(|error| Failure::cannot_write(&std::env::temp_dir(), &error))?;
    let prepared = Prepared::new(args, plan, directory.path(), authors, &options.running)?;
    for repository in &plan.site.repositories {
        failures.extend(prepared.import(repository, "would be imported").err());
    }
    failures.extend(prepared.write_credentials().map(print::line).err());
    prepared.commit_writers()
}

/// Stops the original, and puts the new data and programs in its place. `prepared` is `None` on a host without
/// repositories.
fn switch_over(plan: &TakeoverPlan<'_>, prepared: Option<Prepared<'_>>) -> Result<(), Failure> {
    // The record comes first, because `--undo` needs it after an interruption.
    TakeoverRecord::begin(plan.layout)?;
    switch(plan.layout, "stop-original")?;
    if !OriginalSite::find(plan.layout, &plan.options)?.is_same_as(&plan.site) {
        return Err(Failure::temporary(
            Message::new("subclusters, accounts or permissions changed during the takeover")
                .hint("run the same command again"),
        ));
    }
    let staging = prepared.map(Prepared::complete).transpose()?;
    print::line("5. Switching the data");
    if let Some(staging) = staging {
        TakeoverRecord::install(plan.layout, &staging)?;
    }
    print::line("6. Switching the programs and starting the server");
    switch(plan.layout, "in")?;
    Ok(TakeoverRecord::complete(plan.layout)?)
}

fn with_note(mut failure: Failure, note: &str) -> Failure {
    failure.message = failure.message.note(note);
    failure
}

fn back_up(plan: &TakeoverPlan<'_>) -> io::Result<()> {
    let new = plan.backup().with_extension("new");
    let mut file = File::create(&new)?;
    write_backup(plan, &mut file)?;
    file.sync_all()?;
    fs::rename(new, plan.backup())
}

/// Writes a tar archive of the original's files.
fn write_backup(plan: &TakeoverPlan<'_>, to: &mut impl Write) -> io::Result<()> {
    let mut tar = Command::new("tar");
    // Without `--files-from`, tar refuses to create an empty archive.
    tar.args(["--create", "--directory=/", "--files-from=/dev/null", "--file=-", "--"]);
    tar.args(plan.site.paths.iter().filter_map(|path| path.strip_prefix("/").ok()));
    let tar = tar.stdout(Stdio::piped()).spawn();
    let mut tar = tar.map_err(|error| io::Error::other(format!("cannot run tar: {error}")))?;
    let copied = tar.stdout.take().map(|mut archive| io::copy(&mut archive, to));
    // Reap tar even if the copy has failed.
    let status = tar.wait()?;
    copied.transpose()?;
    // Status 1 means that a file changed while it was read, as a running server's logs do.
    match status.code() {
        Some(0 | 1) => Ok(()),
        _ => Err(io::Error::other(format!("tar failed ({status})"))),
    }
}

/// The work that can be done while the original is still serving.
struct Prepared<'a> {
    plan: &'a TakeoverPlan<'a>,
    staging: Staging,
    store: ConfigStore,
    authors: AuthorMap,
    running: &'a str,
    /// The newest imported revision of each repository.
    imported: Vec<u64>,
}

impl<'a> Prepared<'a> {
    /// Creates an empty staging directory in `parent`.
    fn new(
        args: &Args,
        plan: &'a TakeoverPlan<'a>,
        parent: &Path,
        authors: AuthorMap,
        running: &'a str,
    ) -> Result<Self, Failure> {
        let owner = if args.root.is_none() {
            Owner::account(SERVICE, geteuid()).map_err(Failure::system)?
        } else {
            None
        };
        let staging = Staging::create(parent, owner)?;
        let store = {
            let _owner = staging.act_as_owner()?;
            first_start::create_directories(&staging.layout)?;
            ConfigStore::open(staging.layout.repositories()).map_err(Failure::system)?
        };
        Ok(Self { plan, staging, store, authors, running, imported: Vec::new() })
    }

    /// Writes the accounts, key and certificate. Returns a message describing what happened to the key and certificate.
    fn write_credentials(&self) -> Result<&'static str, Failure> {
        let _owner = self.staging.act_as_owner()?;
        self.staging.write_accounts(&self.plan.site.rights)?;
        Ok(self.staging.write_pair(self.plan.site.pair.as_ref())?)
    }

    /// Imports a repository and returns its latest revision. This bypasses the replication log, which the first start
    /// creates from the repositories.
    fn import(&self, repository: &OriginalRepository, done: &str) -> Result<u64, Failure> {
        let source = DumpSource::open(&repository.path, &[])?;
        let name = repository.name.as_str();
        let _owner = self.staging.act_as_owner()?;
        let settings = ImportSettings {
            subcluster: name,
            repository: &self.store.dir().join(name),
            temporary: &self.staging.layout.spool(),
            authors: &self.authors,
            live: &repository.live,
            running: self.running,
            replaces: false,
            verifies: true,
        };
        let conversion = import_svn::convert(source, &settings, &format!("--live-dir {name}=DIR"))
            .map_err(|mut failure| {
                failure.message =
                    failure.message.hint(format!("to skip this repository, add `--skip {name}`"));
                failure
            })?;
        if let Some(history) = import_svn::history_of(name, &conversion) {
            let applied = prepare::import(&self.store, history)
                .and_then(|(change, pack)| self.store.apply(&change, Some(&pack)));
            applied.map_err(|error| {
                Failure::system(Message::new(format!("cannot import {name}")).because(error))
            })?;
        }
        import_svn::print_result(name, &conversion, done);
        Ok(conversion.newest)
    }

    /// Imports the revisions that the original accepted before it was stopped.
    fn complete(self) -> Result<Staging, Failure> {
        for (repository, imported) in self.plan.site.repositories.iter().zip(&self.imported) {
            if repository.newest() != Some(*imported) {
                self.import(repository, "imported")?;
            }
        }
        self.commit_writers()?;
        Ok(self.staging)
    }

    /// Commits the migrated write permissions to the settings in `global`, which is created if the original has none.
    fn commit_writers(&self) -> Result<(), Failure> {
        let writers = &self.plan.site.rights.writers;
        if !writers.is_empty() {
            let _owner = self.staging.act_as_owner()?;
            self.create_global_if_missing().map_err(Failure::system)?;
            self.staging.commit_writers(writers)?;
        }
        Ok(())
    }

    fn create_global_if_missing(&self) -> Result<(), repository::Error> {
        let name = SubclusterName::new(GLOBAL).expect("GLOBAL is a valid subcluster name");
        let author = ecconfigd_repository::server_author();
        if !self.store.is_taken(&name) {
            let first = prepare::without_files(&self.store, &name, &author)?;
            let change = SubclusterChange {
                subcluster: GLOBAL.into(),
                change: Operation::Create(first.change),
                author,
            };
            self.store.apply(&change, Some(&first.quarantine))?;
        }
        Ok(())
    }
}
