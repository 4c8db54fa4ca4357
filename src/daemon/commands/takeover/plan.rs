//! What a takeover will do, in the words of `--plan`, and whether it can.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::{CommandFactory, Parser};
use ecconfigd_accounts::{ADMIN, Role, SERVICE};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::{package_switch, print};
use ecconfigd_subversion::takeover::{
    OriginalRepository, OriginalSite, RoleSource, SiteOptions, TakeoverRecord,
};
use nix::sys::statvfs::statvfs;
use nix::unistd::{AccessFlags, access};

use crate::daemon::args::extra::ExtraArgs;
use crate::daemon::args::{Args, TakeoverOptions};
use crate::daemon::failure::Failure;

/// A cautious speed of an import with its verification: see docs/performance.md.
const REVISIONS_PER_SECOND: u64 = 100;
const BYTES_PER_SECOND: u64 = 5 << 20;
/// The backup, the new repositories and temporary files are taken to need this many times the original's room,
/// and the log needs some of its own.
const ROOM_FACTOR: u64 = 5;
const ROOM_FOR_LOG: u64 = 100 << 20;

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
                "--admin cannot name {SERVICE}, because every node may have its password"
            )));
        }
        let options = SiteOptions {
            skipped: options.skip.clone(),
            live_directories: options.live_dir.iter().cloned().collect(),
            administrators: options.admin.clone(),
        };
        let site = OriginalSite::find(layout, &options)?;
        let state = layout.state();
        match site.repositories.is_empty() {
            true if !options.skipped.is_empty() => {
                Err(Failure::usage("--skip leaves no repository to import"))
            }
            true if layout.working_copy().join(".svn").exists() => Err(Failure::usage(
                "this host has no repositories of Subversion, and is a node: eccfg takeover is for nodes",
            )),
            true if !package_switch::is_waiting(layout) => Err(Failure::usage(format!(
                "there is nothing to take over: {} has no repositories of Subversion",
                state.display()
            ))),
            false if layout.accounts().exists() => Err(Failure::usage(format!(
                "this server has run in {} already: move the repositories of Subversion out of it, and import each with ecconfigd import-svn",
                state.display()
            ))),
            _ => Ok(Self { layout, options, bytes: site.bytes(), site }),
        }
    }

    pub(super) fn backup(&self) -> PathBuf {
        self.layout.takeover().join("backup.tar")
    }

    /// Everything about the directories, the disks and the file `environment` that would stop the
    /// takeover.
    pub(super) fn obstacles(&self) -> Vec<Failure> {
        let (needed, free) = self.room();
        let lack = (needed > free)
            .then(|| format!("about {needed} MiB are needed, and {free} MiB are free: make room"));
        let obstacles = TakeoverRecord::obstacles(self.layout).into_iter().chain(lack);
        let unwritable =
            [self.layout.state(), self.layout.takeover()].into_iter().filter_map(|path| {
                // With the slash, a file in the place of the directory is an error.
                let existing = path.ancestors().find(|it| it.symlink_metadata().is_ok())?.join("");
                Some(Failure::cannot_write(
                    &path,
                    &access(&existing, AccessFlags::W_OK).err()?.into(),
                ))
            });
        obstacles
            .map(Failure::cannot_create)
            .chain(unwritable)
            .chain(self.check_environment().err())
            .collect()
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
        print::line("2. Import and verify, while the original goes on serving:");
        let revisions =
            |it: &OriginalRepository| it.newest().map_or("all".into(), |count| count.to_string());
        list(self.site.repositories.iter().map(|it| {
            format!(
                "{}: {} revisions of {}, live directory {}",
                it.name,
                revisions(it),
                it.path.display(),
                it.live
            )
        }));
        print::line("3. Carry over accounts with their passwords, rights, key and certificate:");
        self.print_rights();
        if self.options.administrators.is_empty() {
            print::line("     hint: to choose the administrators, add `--admin NAME,NAME`");
        }
        print::line(
            "4. Stop the original with /etc/init.d/ecconfigd, and import what was committed meanwhile.",
        );
        print::line(format_args!(
            "5. In {}, rename repo and apache to NAME.original, and put the new ones there.",
            self.layout.state().display()
        ));
        print::line(
            "6. Put the package's files in place, give that directory to ecuser, and start on port 2027.",
        );
        if let Err(failure) = super::switch(self.layout, "plan") {
            print::stderr_line(failure.message);
        }
        print::line(format_args!(
            "\nThe working copy, cluster.boot and environment in {} stay as they are.",
            self.layout.etc().display()
        ));
        print::line(
            "msgc_server.conf or mbus.conf comes with global; other servers in it become members by eccfg join.",
        );
        self.print_not_carried();
        self.print_cost();
    }

    pub(super) fn print_rights(&self) {
        let rights = &self.site.rights;
        list(
            rights
                .accounts
                .iter()
                .map(|(line, role)| format!("{}: {role} (realm {:?})", line.user, line.realm)),
        );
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
            format!(
                "note: the first start creates {name}, with a password in {}",
                passwords.display()
            )
        });
        list(lines.into_iter().chain(note));
    }

    pub(super) fn print_not_carried(&self) {
        print::line("Not carried over:");
        list(
            self.site
                .not_carried
                .iter()
                .map(String::as_str)
                .chain(["any users of LDAP or of the web console"]),
        );
    }

    pub(super) fn print_cost(&self) {
        let revisions: u64 =
            self.site.repositories.iter().filter_map(OriginalRepository::newest).sum();
        let minutes = 1 + (revisions / REVISIONS_PER_SECOND + self.bytes / BYTES_PER_SECOND) / 60;
        let (needed, free) = self.room();
        print::line(format_args!(
            "This takes about {minutes} min and {needed} MiB of disk; {free} MiB are free."
        ));
    }

    /// The room that is needed and that is free, in MiB.
    fn room(&self) -> (u64, u64) {
        let free = |path: &Path| {
            path.ancestors()
                .find_map(|path| statvfs(path).ok())
                .map_or(0, |disk| disk.blocks_available() * disk.fragment_size())
        };
        let free = free(&self.layout.state()).min(free(&self.layout.takeover()));
        ((self.bytes * ROOM_FACTOR + ROOM_FOR_LOG) >> 20, free >> 20)
    }
}

/// These lines have names that others than root have chosen.
fn list(lines: impl Iterator<Item = impl Display>) {
    for line in lines {
        print::line(format!("     {line}").chars().map(print::printable_char).collect::<String>());
    }
}
