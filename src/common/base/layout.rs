//! All paths that the product uses, relative to one root.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::unistd::User;

/// The paths of an installation. The root is `/` in production, and `--root DIR` relocates everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    root: PathBuf,
    is_personal: bool,
}

impl Layout {
    /// The layout below `root`.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), is_personal: false }
    }

    /// A user's files for one server. `directory` is [`Layout::eccfg`], and the other paths below it do not exist.
    pub fn personal(directory: impl Into<PathBuf>) -> Self {
        Self { root: directory.into(), is_personal: true }
    }

    /// Whether this is the machine's own installation, as opposed to one below `--root`.
    pub fn is_system(&self) -> bool {
        self.root == Path::new("/")
    }

    /// Whether this is a [`Layout::personal`].
    pub fn is_personal(&self) -> bool {
        self.is_personal
    }

    /// The directory that holds all state: `/var/ecconfigd`.
    pub fn state(&self) -> PathBuf {
        self.root.join("var/ecconfigd")
    }

    /// The user that the server runs as: the owner of [`Layout::state`], or `ecuser` if that is root or unknown.
    pub fn server_user(&self) -> String {
        let owner = self.state().metadata().map_or(0, |metadata| metadata.uid());
        match User::from_uid(owner.into()) {
            Ok(Some(user)) if owner != 0 => user.name,
            _ => "ecuser".to_owned(),
        }
    }

    /// The number of the format that [`Layout::state`] is in: `/var/ecconfigd/format`.
    pub fn state_format(&self) -> PathBuf {
        self.state().join("format")
    }

    /// One bare repository for each subcluster: `/var/ecconfigd/repo`.
    pub fn repositories(&self) -> PathBuf {
        self.state().join("repo")
    }

    /// The repositories of recently deleted subclusters: `/var/ecconfigd/removed`.
    pub fn removed(&self) -> PathBuf {
        self.state().join("removed")
    }

    /// Commits and logs that differed from the replicated log, until somebody deletes them: `/var/ecconfigd/set-aside`.
    pub fn set_aside(&self) -> PathBuf {
        self.state().join("set-aside")
    }

    /// The key and certificate, stored where the original's Apache kept them: `/var/ecconfigd/apache`.
    pub fn certificates(&self) -> PathBuf {
        self.state().join("apache")
    }

    /// A copy of the accounts, for the first start and for `recover`: `/var/ecconfigd/accounts`.
    pub fn accounts(&self) -> PathBuf {
        self.state().join("accounts")
    }

    /// The original's access rules: `/var/ecconfigd/repo/svn-access`.
    pub fn svn_access(&self) -> PathBuf {
        self.repositories().join("svn-access")
    }

    /// The original's password file: `/var/ecconfigd/repo/svn-auth.htdigest`.
    pub fn htdigest(&self) -> PathBuf {
        self.repositories().join("svn-auth.htdigest")
    }

    /// The passwords generated at the first start: `/var/ecconfigd/initial-passwords`.
    pub fn initial_passwords(&self) -> PathBuf {
        self.state().join("initial-passwords")
    }

    /// Where eccfg-helper.socket listens: `/run/eccfg-helper.sock`.
    pub fn helper_socket(&self) -> PathBuf {
        self.root.join("run/eccfg-helper.sock")
    }

    /// Where root's eccfg keeps what it fetches from other subclusters while it runs: `/run/eccfg-fetched`.
    pub fn fetched(&self) -> PathBuf {
        self.root.join("run/eccfg-fetched")
    }

    /// The latest report from each node: `/var/ecconfigd/nodes`.
    pub fn nodes(&self) -> PathBuf {
        self.state().join("nodes")
    }

    /// A copy of the node keys and API token hashes, for `recover`: `/var/ecconfigd/node-keys`.
    pub fn node_keys(&self) -> PathBuf {
        self.state().join("node-keys")
    }

    /// The private keys for secrets, with a copy of the public ones that seeds a new log: `/var/ecconfigd/secret-keys`.
    pub fn secret_keys(&self) -> PathBuf {
        self.state().join("secret-keys")
    }

    /// The time each account was last used: `/var/ecconfigd/logins`.
    pub fn logins(&self) -> PathBuf {
        self.state().join("logins")
    }

    /// The lock that allows only one server to write below [`Layout::state`]: `/var/ecconfigd/lock`.
    pub fn lock(&self) -> PathBuf {
        self.state().join("lock")
    }

    /// This server's cluster state: `/var/ecconfigd/cluster`.
    pub fn cluster(&self) -> PathBuf {
        self.state().join("cluster")
    }

    /// The cluster's log: `/var/ecconfigd/cluster/log`.
    pub fn cluster_log(&self) -> PathBuf {
        self.cluster().join("log")
    }

    /// The member list received when this server joined: `/var/ecconfigd/cluster/introduction`.
    pub fn introduction(&self) -> PathBuf {
        self.cluster().join("introduction")
    }

    /// Exists if a majority has another history than this log: `/var/ecconfigd/cluster/outvoted`.
    pub fn outvoted(&self) -> PathBuf {
        self.cluster().join("outvoted")
    }

    /// A copy of the member list that survives the loss of [`Layout::cluster`]: `/var/ecconfigd/cluster-members`.
    pub fn cluster_members(&self) -> PathBuf {
        self.state().join("cluster-members")
    }

    /// The files of the audit log: `/var/ecconfigd/audit`.
    pub fn audit(&self) -> PathBuf {
        self.state().join("audit")
    }

    /// The state that `restore` and `recover` leave for the next start's new log: `/var/ecconfigd/initial-state`.
    pub fn initial_state(&self) -> PathBuf {
        self.state().join("initial-state")
    }

    /// Audit records that the server has yet to import: `/var/ecconfigd/audit-notes`.
    pub fn audit_notes(&self) -> PathBuf {
        self.state().join("audit-notes")
    }

    /// Uploads and packs in transit: `/var/ecconfigd/tmp`. Emptied at each start.
    pub fn spool(&self) -> PathBuf {
        self.state().join("tmp")
    }

    /// Root's daily backups: `/var/backups/ecconfigd`.
    pub fn backups(&self) -> PathBuf {
        self.root.join("var/backups/ecconfigd")
    }

    /// Exists if the last daily backup has failed: `/run/ecconfigd-backup-failed`. It does not depend on a disk.
    pub fn backup_failure(&self) -> PathBuf {
        self.root.join("run/ecconfigd-backup-failed")
    }

    /// Exists once a server has run on this host, outside [`Layout::state`]: `/var/lib/ecconfigd-host/has-site`.
    pub fn site_marker(&self) -> PathBuf {
        self.root.join("var/lib/ecconfigd-host/has-site")
    }

    /// Root's backup of the original, and the state needed to undo a takeover: `/var/ecconfigd-takeover`.
    pub fn takeover(&self) -> PathBuf {
        self.root.join("var/ecconfigd-takeover")
    }

    /// State that survives a service restart but not a reboot. ecconfigd.socket creates it.
    pub fn runtime(&self) -> PathBuf {
        self.root.join("run/ecconfigd")
    }

    /// The directory where the administrator can supply initial passwords, in files named `NAME-password`.
    pub fn credential_store(&self) -> PathBuf {
        self.root.join("etc/credstore")
    }

    /// A node's configuration directory: `/opt/msys/ecelerity/etc`.
    pub fn etc(&self) -> PathBuf {
        self.root.join("opt/msys/ecelerity/etc")
    }

    /// The working copy: `/opt/msys/ecelerity/etc/conf`.
    pub fn working_copy(&self) -> PathBuf {
        self.etc().join("conf")
    }

    /// The file that selects this node's subcluster: `/opt/msys/ecelerity/etc/cluster.boot`.
    pub fn cluster_boot(&self) -> PathBuf {
        self.etc().join("cluster.boot")
    }

    /// The credentials and pinned keys of eccfg: `/opt/msys/ecelerity/etc/.eccfg`.
    pub fn eccfg(&self) -> PathBuf {
        if self.is_personal { self.root.clone() } else { self.etc().join(".eccfg") }
    }

    /// The servers that may receive a person's password on this node: `/etc/eccfg/trust`.
    pub fn root_trust(&self) -> PathBuf {
        self.root.join("etc/eccfg/trust")
    }

    /// Links to the descriptions of the services that this node manages: `/etc/eccfg/services`.
    pub fn adopted_services(&self) -> PathBuf {
        self.root.join("etc/eccfg/services")
    }

    /// The package's descriptions of services, and their scripts: `/usr/share/ecconfigd/services`.
    pub fn packaged_services(&self) -> PathBuf {
        self.root.join("usr/share/ecconfigd/services")
    }

    /// What root has installed for each service, and the files that it has replaced: `/var/lib/eccfg`.
    pub fn service_state(&self) -> PathBuf {
        self.root.join("var/lib/eccfg")
    }

    /// Product-wide environment variables, such as `EXTRA_ARGS`: `/opt/msys/ecelerity/etc/environment`.
    pub fn environment(&self) -> PathBuf {
        self.etc().join("environment")
    }

    /// The mail server's commands: `/opt/msys/ecelerity/bin`.
    pub fn programs(&self) -> PathBuf {
        self.root.join("opt/msys/ecelerity/bin")
    }

    /// Whether this is the system's installation, and systemd is running (sd_booted(3)).
    pub fn has_systemd(&self) -> bool {
        self.is_system() && Path::new("/run/systemd/system").exists()
    }

    /// The root directory of the installation.
    pub fn root(&self) -> &Path {
        &self.root
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_is_below_the_root() {
        let layout = Layout::new("/demo");
        let paths = [
            layout.state(),
            layout.state_format(),
            layout.repositories(),
            layout.removed(),
            layout.certificates(),
            layout.accounts(),
            layout.htdigest(),
            layout.initial_passwords(),
            layout.nodes(),
            layout.node_keys(),
            layout.secret_keys(),
            layout.lock(),
            layout.spool(),
            layout.cluster(),
            layout.cluster_log(),
            layout.introduction(),
            layout.cluster_members(),
            layout.audit_notes(),
        ];
        assert!(paths.iter().all(|path| path.starts_with("/demo/var/ecconfigd")));
        let paths = [
            layout.etc(),
            layout.working_copy(),
            layout.cluster_boot(),
            layout.eccfg(),
            layout.environment(),
        ];
        assert!(paths.iter().all(|path| path.starts_with("/demo/opt/msys/ecelerity/etc")));
    }
}
