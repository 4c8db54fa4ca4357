//! A node without a working copy: an empty repository and the servers that it trusts.

use std::fs;
use std::path::Path;
use std::process::Command;

use ecconfigd_base::layout::Layout;
use ecconfigd_client::trust::{ServerVerification, TrustStore};
use ecconfigd_client::{Credentials, Error, Remote};
use ecconfigd_momentum::Address;
use ecconfigd_tls::Fingerprint;
use git2::{Oid, Repository, Signature};
use tempfile::TempDir;

use crate::fixture::{Server, scratch_dir, succeeds};

pub struct Node {
    pub repository: Repository,
    pub trust: TrustStore,
    _dir: TempDir,
}

impl Node {
    /// A node that trusts no server.
    pub fn new() -> Self {
        let dir = scratch_dir();
        let repository = Repository::init_bare(dir.path().join("git")).unwrap();
        Self { repository, trust: TrustStore::empty(), _dir: dir }
    }

    /// A node that trusts this server.
    #[track_caller]
    pub fn of(server: &Server) -> Self {
        let mut node = Self::new();
        let layout = Layout::new(&server.root);
        node.trust.accept(&address(server), ServerVerification::LocalServer(&layout)).unwrap();
        node
    }

    /// Trusts the server at this address too, by the fingerprint of its certificate.
    #[track_caller]
    pub fn accept(&mut self, address: &Address, certificate: Fingerprint) {
        self.trust.accept(address, ServerVerification::Fingerprint(certificate)).unwrap();
    }

    /// Connects to this address with a dummy password.
    #[track_caller]
    pub fn connect_to(&self, address: &Address) -> Remote {
        let mut remote =
            Remote::connect(std::slice::from_ref(address), self.trust.client_config().unwrap())
                .unwrap();
        remote.log_in(&Credentials::new("admin", "s3cret"));
        remote
    }

    /// Connects without logging in.
    pub fn try_connect(&self, server: &Server) -> Result<Remote, Error> {
        Remote::connect(&[address(server)], self.trust.client_config()?)
    }

    #[track_caller]
    pub fn connect_as(&self, server: &Server, account: &str) -> Remote {
        let mut remote = self.try_connect(server).unwrap();
        remote.log_in(&Credentials::new(account, server.password(account)));
        remote
    }

    #[track_caller]
    pub fn connect(&self, server: &Server) -> Remote {
        self.connect_as(server, "admin")
    }

    /// Creates a commit that changes one file.
    pub fn commit(&self, parents: &[Oid], path: &str, content: impl AsRef<[u8]>) -> Oid {
        let repository = &self.repository;
        let blob = repository.blob(content.as_ref()).unwrap();
        let mut index = git2::Index::new().unwrap();
        if let Some(&parent) = parents.first() {
            let tree = repository.find_commit(parent).unwrap().tree().unwrap();
            index.read_tree(&tree).unwrap();
        }
        index.add(&entry(path, blob)).unwrap();
        let tree = repository.find_tree(index.write_tree_to(repository).unwrap()).unwrap();
        let author = Signature::now("Editor", "editor@example.com").unwrap();
        let parents: Vec<_> =
            parents.iter().map(|&oid| repository.find_commit(oid).unwrap()).collect();
        let parents: Vec<_> = parents.iter().collect();
        repository
            .commit(None, &author, &author, &format!("Change {path}"), &tree, &parents)
            .unwrap()
    }

    /// The content of a file in a commit.
    pub fn read(&self, commit: Oid, path: &str) -> String {
        let tree = self.repository.find_commit(commit).unwrap().tree().unwrap();
        let blob = tree.get_path(Path::new(path)).unwrap().id();
        String::from_utf8(self.repository.find_blob(blob).unwrap().content().to_owned()).unwrap()
    }

    /// The names in the directory of the object database.
    pub fn objects(&self) -> Vec<String> {
        names(&self.repository.path().join("objects"))
    }

    pub fn packs(&self) -> Vec<String> {
        names(&self.repository.path().join("objects/pack"))
    }
}

pub fn address(server: &Server) -> Address {
    server.address.to_string().parse().unwrap()
}

/// The newest commit of a branch in the server's repository.
pub fn tip(server: &Server, branch: &str) -> Oid {
    let id = server.bare("default", &["rev-parse", "--verify", branch]);
    Oid::from_str(id.trim()).unwrap()
}

/// Asserts that the repository is intact and contains everything reachable from the commit.
#[track_caller]
pub fn fsck(node: &Node, commit: Oid) {
    let commit = commit.to_string();
    for arguments in [
        &["fsck", "--full", "--strict", "--no-dangling", &commit][..],
        &["rev-list", "--objects", "--quiet", &commit],
    ] {
        let mut git = Command::new("git");
        git.arg("--git-dir").arg(node.repository.path());
        succeeds(git.args(arguments).output().unwrap());
    }
}

pub fn quiet(_: ecconfigd_client::TransferProgress<'_>) {}

fn entry(path: &str, id: Oid) -> git2::IndexEntry {
    let never = git2::IndexTime::new(0, 0);
    git2::IndexEntry {
        ctime: never,
        mtime: never,
        dev: 0,
        ino: 0,
        mode: 0o100644,
        uid: 0,
        gid: 0,
        file_size: 0,
        id,
        flags: 0,
        flags_extended: 0,
        path: path.into(),
    }
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}
