//! A commit in a cluster of one, with ever more branches and accounts beside what it changes.

use std::path::Path;
use std::time::SystemTime;

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use ecconfigd_accounts::{self as accounts, Role, StoredAccount, StoredAccounts};
use ecconfigd_base::layout::Layout;
use ecconfigd_replication::{Log, LogConfig};
use ecconfigd_repository::{
    Author, BOOT, Operation, RefTransaction, RefUpdate, Store, SubclusterChange,
};
use ecconfigd_tls::{Names, ServerTls, ensure};
use git2::{Oid, Repository, Signature};
use tokio::runtime::Runtime;

/// The hash of a password that nobody uses.
const HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// The key of a server that never comes.
const OTHER_KEY: &str = "sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// Makes a repository with two commits, the first of which is the head, and so many branches.
fn make(repository: &Path, branches: usize) -> Result<[Oid; 2], git2::Error> {
    let repository = Repository::init_bare(repository)?;
    repository.set_head(BOOT)?;
    let who = Signature::now("bench", "bench@localhost")?;
    let tree = repository.find_tree(repository.treebuilder(None)?.write()?)?;
    let first = repository.commit(Some(BOOT), &who, &who, "First", &tree, &[])?;
    let parent = repository.find_commit(first)?;
    let second = repository.commit(None, &who, &who, "Second", &tree, &[&parent])?;
    for number in 0..branches {
        repository.reference(&format!("refs/heads/branch{number}"), first, true, "")?;
    }
    Ok([first, second])
}

fn accounts(count: usize) -> StoredAccounts {
    let record = StoredAccount { role: Role::Reader, hash: HASH.into() };
    (0..count).map(|number| (format!("account{number}"), record.clone())).collect()
}

/// A server that has let another one in, and so has a log.
fn start(layout: &Layout, runtime: &Runtime) -> Log {
    let names = Names::of_machine("m0.example.com").expect("it is a name");
    let (pair, _) = ensure(&layout.certificates(), &names, SystemTime::now()).expect("it is made");
    let tls = ServerTls::new(pair).expect("it is a certificate");
    let key = OTHER_KEY.parse().expect("it is a key");
    let store = Store::open(layout.repositories()).expect("the repositories can be read");
    let setting = LogConfig {
        layout: layout.clone(),
        store: store.into(),
        tls: tls.into(),
        runtime: runtime.handle().clone(),
        is_witness: false,
        is_read_replica: false,
        has_lost_log: false,
        port: Default::default(),
    };
    let log = Log::start(setting, "m0".into()).expect("it can be started");
    log.admit("m1", key).expect("a cluster begins");
    log
}

fn move_boot(old: Oid, new: Oid) -> SubclusterChange {
    let update = RefUpdate { name: BOOT.into(), old: old.into(), new: new.into() };
    SubclusterChange {
        subcluster: "default".into(),
        change: Operation::Move(RefTransaction { updates: vec![update], ..Default::default() }),
        author: Author { who: "admin".into(), from: "localhost".into(), when: 0 },
    }
}

fn state(c: &mut Criterion) {
    let runtime = Runtime::new().expect("threads can be started");
    let mut group = c.benchmark_group("state");
    for count in [10, 1_000, 10_000] {
        let dir = tempfile::tempdir().expect("there is a place for temporary files");
        let layout = Layout::new(dir.path());
        let repositories = layout.repositories();
        make(&repositories.join("other"), count).expect("a repository can be made there");
        let [mut now, mut next] =
            make(&repositories.join("default"), 0).expect("a repository can be made there");
        let file = accounts::AccountsFile::of(&layout);
        let written = file.lock().and_then(|file| file.write(&accounts(count)));
        written.expect("accounts can be written");
        let log = start(&layout, &runtime);
        group.bench_function(BenchmarkId::new("commit beside", count), |b| {
            b.iter(|| {
                log.propose(&move_boot(now, next), None).expect("it is accepted");
                std::mem::swap(&mut now, &mut next);
            });
        });
        runtime.block_on(log.stop());
    }
    group.finish();
}

criterion_group!(benches, state);
criterion_main!(benches);
