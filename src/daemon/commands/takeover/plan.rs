//! Takeover planning: the output of `--dry-run`, and the prechecks.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::{CommandFactory, Parser};
use ecconfigd_accounts::{ADMIN, Role, SERVICE};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Label, Message};
use ecconfigd_base::{package_switch, print};
use ecconfigd_subversion::takeover::{
    OriginalRepository, OriginalSite, RoleSource, SiteOptions, TakeoverRecord,
};
use nix::sys::statvfs::statvfs;
use nix::unistd::{AccessFlags, access};

use crate::daemon::args::extra::ExtraArgs;
use crate::daemon::args::{Args, TakeoverOptions};
use crate::daemon::failure::Failure;

/// A conservative estimate of the import speed, including verification. See benches/import-svn.
const REVISIONS_PER_SECOND: u64 = 100;
const BYTES_PER_SECOND: u64 = 5 << 20;
/// The backup, the new repositories and temporary files are assumed to need this multiple of the original's size. The
/// log needs additional space.
const SPACE_FACTOR: u64 = 5;
const SPACE_FOR_LOG: u64 = 100 << 20;

pub(super) struct TakeoverPlan<'a> {
    pub(super) layout: &'a Layout,
    pub(super) options: SiteOptions,
    pub(super) site: OriginalSite,
    bytes: u64,
}

impl<'a> TakeoverPlan<'a> {
    pub(super) fn new(layout: &'a Layout, options: &TakeoverOptions) -> Result<Self, Failure> {
        if options.admin.iter().any(|name| name == SERVICE) {
            return Err(Failure::usage(format!(
                "cannot make {SERVICE} an administrator, because every node may know its password"
            )));
        }
        let options = SiteOptions {
            skipped: options.skip.clone(),
            live_directories: options.live_dir.iter().cloned().collect(),
            administrators: options.admin.clone(),
        };
        let site = OriginalSite::find(layout, &options)?;
        let state = layout.state();

        if site.repositories.is_empty() {
            if !options.skipped.is_empty() {
                return Err(Failure::usage("--skip leaves no repository to import"));
            }
            if layout.working_copy().join(".svn").exists() {
                return Err(Failure::usage(
                    Message::new("this host is a node and has no Subversion repositories")
                        .hint("to migrate a node, run `eccfg takeover`"),
                ));
            }
            // Even without repositories, the package may be waiting to replace the original's programs.
            if !package_switch::is_waiting(layout) {
                return Err(Failure::usage(format!(
                    "nothing to take over: {} has no Subversion repositories",
                    state.display()
                )));
            }
        } else if layout.accounts().exists() {
            return Err(Failure::usage(
                Message::new(format!("the new server has already run in {}", state.display()))
                    .hint(
                        "move the Subversion repositories out of it, and import each with \
                         `ecconfigd import-svn SOURCE NAME`",
                    ),
            ));
        }
        Ok(Self { layout, options, bytes: site.bytes(), site })
    }

    pub(super) fn backup(&self) -> PathBuf {
        self.layout.takeover().join("backup.tar")
    }

    /// Every problem with directories, disk space or the file `environment` that would stop the takeover.
    pub(super) fn obstacles(&self) -> Vec<Failure> {
        let (needed, free) = self.disk_space();
        let mut obstacles: Vec<_> = TakeoverRecord::obstacles(self.layout)
            .into_iter()
            .map(Failure::cannot_create)
            .collect();
        if needed > free {
            obstacles.push(Failure::cannot_create(format!(
                "not enough disk space (about {needed} MiB needed, {free} MiB free)"
            )));
        }
        obstacles.extend(check_writable(&self.layout.state()).err());
        obstacles.extend(check_writable(&self.layout.takeover()).err());
        obstacles.extend(self.check_environment().err());
        obstacles
    }

    /// Fails if the new server would not start with the arguments in the original's `environment`.
    fn check_environment(&self) -> Result<(), Failure> {
        for ExtraArgs { words, origin, .. } in
            ExtraArgs::from_file(&self.layout.environment(), &Args::command())?
        {
            let args = Args::try_parse_from(["ecconfigd".into()].iter().chain(&words));
            if !args.is_ok_and(|args| args.root.is_none()) {
                return Err(Failure::usage(format!(
                    "the server would not start with {origin}\n  invalid arguments: {words:?}"
                )));
            }
        }
        Ok(())
    }

    pub(super) fn print(&self) {
        print::line(format_args!("1. Back up into {}:", self.backup().display()));
        list(self.site.paths.iter().map(|path| path.display()));
        print::line("2. Import and verify while the original keeps serving:");
        let revisions = |repository: &OriginalRepository| {
            repository.newest().map_or("all".into(), |count| count.to_string())
        };
        list(self.site.repositories.iter().map(|repository| {
            format!(
                "{}: {} revisions of {}, live directory {}",
                repository.name,
                revisions(repository),
                repository.path.display(),
                repository.live
            )
        }));
        print::line("3. Migrate accounts, passwords, permissions, key and certificate:");
        self.print_rights();
        if self.options.administrators.is_empty() {
            print::line("     hint: to choose the administrators, add `--admin NAME,NAME`");
        }
        print::line("4. Stop the original with /etc/init.d/ecconfigd, and import any new commits.");
        print::line(format_args!(
            "5. In {}, rename repo and apache to NAME.original, and move the new ones into place.",
            self.layout.state().display()
        ));
        print::line(
            "6. Install the package's files, make ecuser the owner of that directory, and start on port 2027.",
        );
        if let Err(failure) = super::switch(self.layout, "plan") {
            print::warning(failure.message);
        }
        print::line(format_args!(
            "\nThe working copy, cluster.boot and environment in {} are not changed.",
            self.layout.etc().display()
        ));
        print::line(
            "msgc_server.conf or mbus.conf is imported with global. To add the other servers that it lists, \
             run `eccfg join HOST` on each.",
        );
        self.print_not_migrated();
        self.print_cost();
    }

    /// Lists the accounts and write permissions as they will be after the takeover.
    pub(super) fn print_rights(&self) {
        let rights = &self.site.rights;
        list(rights.accounts.iter().map(|(line, rights)| {
            let limit = rights
                .subclusters
                .to_list()
                .map(|_| format!(", limited to {}", rights.subclusters));
            format!(
                "{}: {}{} (realm {:?})",
                line.user,
                rights.role,
                limit.unwrap_or_default(),
                line.realm
            )
        }));
        list(rights.writers.iter().map(|rule| format!("in global/ecconfigd.conf: {rule}")));
        let created = rights.lacks_admin().then_some(ADMIN);
        let names =
            |names: Vec<&str>| if names.is_empty() { "none".into() } else { names.join(", ") };
        let reason = match rights.source {
            RoleSource::Named => "named with --admin",
            RoleSource::SvnAccess => "svn-access lets them commit",
            RoleSource::Default => "no svn-access file was found",
        };
        let administrators = names(rights.with_role(Role::Administrator).chain(created).collect());
        let lines = [
            format!("Administrators after the takeover: {administrators} ({reason})"),
            format!(
                "Read-only accounts, which cannot commit: {}",
                names(rights.with_role(Role::Reader).collect())
            ),
        ];
        let passwords = self.layout.initial_passwords();
        let note = created.map(|name| {
            Label::Note.line(format!(
                "the first start creates {name}, with a password in {}",
                passwords.display()
            ))
        });
        list(lines.into_iter().chain(note));
    }

    pub(super) fn print_not_migrated(&self) {
        print::line("Not migrated:");
        list(
            self.site
                .not_migrated
                .iter()
                .map(String::as_str)
                .chain(["any LDAP or web console users"]),
        );
    }

    pub(super) fn print_cost(&self) {
        let revisions: u64 =
            self.site.repositories.iter().filter_map(OriginalRepository::newest).sum();
        let minutes = 1 + (revisions / REVISIONS_PER_SECOND + self.bytes / BYTES_PER_SECOND) / 60;
        let (needed, free) = self.disk_space();
        print::line(format_args!(
            "This takes about {minutes} min and {needed} MiB of disk space ({free} MiB free)."
        ));
    }

    /// The required and the free disk space, in MiB.
    fn disk_space(&self) -> (u64, u64) {
        let free = free_bytes(&self.layout.state()).min(free_bytes(&self.layout.takeover()));
        ((self.bytes * SPACE_FACTOR + SPACE_FOR_LOG) >> 20, free >> 20)
    }
}

/// Checks that a directory can be written, or created if it is missing.
fn check_writable(path: &Path) -> Result<(), Failure> {
    let Some(existing) = path.ancestors().find(|dir| dir.symlink_metadata().is_ok()) else {
        return Ok(());
    };
    // The trailing slash makes the check fail if the path is a file instead of a directory.
    access(&existing.join(""), AccessFlags::W_OK)
        .map_err(|error| Failure::cannot_write(path, &error.into()))
}

/// The free space on the file system of `path`, which need not exist yet.
fn free_bytes(path: &Path) -> u64 {
    let disk = path.ancestors().find_map(|ancestor| statvfs(ancestor).ok());
    disk.map_or(0, |disk| disk.blocks_available() * disk.fragment_size())
}

/// Prints indented lines. They are sanitized, because they contain names chosen by non-root users.
fn list(lines: impl Iterator<Item = impl Display>) {
    for line in lines {
        print::line(format!("     {line}").chars().map(print::printable_char).collect::<String>());
    }
}
