//! Measures a commit in a single-member cluster as the number of unrelated branches and accounts grows, and a commit
//! and a start as the audit log grows.

use std::path::Path;
use std::time::SystemTime;

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use ecconfigd_accounts::{self as accounts, Role, StoredAccount, StoredAccounts};
use ecconfigd_base::layout::Layout;
use ecconfigd_changes::ConfigStore;
use ecconfigd_replication::{Log, LogConfig, Submission};
use ecconfigd_repository::{Author, BOOT, RefUpdate};
use ecconfigd_state::{Operation, RefTransaction, SubclusterChange};
use ecconfigd_tls::{Names, ServerTls, ensure};
use git2::{Oid, Repository, Signature};
use tokio::runtime::Runtime;

/// The hash of an unused password.
const HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// The key of a server that never joins.
const OTHER_KEY: &str = "sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// Creates a repository with two commits and `branches` branches. The first commit is the head.
fn create_repository(repository: &Path, branches: usize) -> Result<[Oid; 2], git2::Error> {
    let repository = Repository::init_bare(repository)?;
    repository.set_head(BOOT)?;
    let signature = Signature::now("bench", "bench@localhost")?;
    let tree = repository.find_tree(repository.treebuilder(None)?.write()?)?;
    let first = repository.commit(Some(BOOT), &signature, &signature, "First", &tree, &[])?;
    let parent = repository.find_commit(first)?;
    let second = repository.commit(None, &signature, &signature, "Second", &tree, &[&parent])?;
    for number in 0..branches {
        repository.reference(&format!("refs/heads/branch{number}"), first, true, "")?;
    }
    Ok([first, second])
}

fn accounts(count: usize) -> StoredAccounts {
    let record = StoredAccount::supplied(Role::Reader, HASH.into()).expect("create an account");
    (0..count).map(|number| (format!("account{number}"), record.clone())).collect()
}

/// Starts a server that has admitted another one, and therefore has a replication log.
fn start(layout: &Layout, runtime: &Runtime) -> Log {
    let names = Names::for_machine("m0.example.com").expect("parse the host name");
    let (pair, _) =
        ensure(&layout.certificates(), &names, SystemTime::now()).expect("create the certificate");
    let tls = ServerTls::new(pair).expect("load the certificate");
    let key = OTHER_KEY.parse().expect("parse the key");
    let store = ConfigStore::open(layout.repositories()).expect("open the repositories");
    let config = LogConfig {
        layout: layout.clone(),
        store: store.into(),
        tls: tls.into(),
        runtime: runtime.handle().clone(),
        is_witness: false,
        is_read_replica: false,
        has_lost_log: false,
        port: Default::default(),
    };
    let log = Log::start(config, "m0".into()).expect("start the log");
    log.admit(Submission::by_server(), "m1", key).expect("admit a member");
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
    let runtime = Runtime::new().expect("start the runtime");
    let mut group = c.benchmark_group("state");
    for count in [10, 1_000, 10_000] {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let layout = Layout::new(dir.path());
        let repositories = layout.repositories();
        create_repository(&repositories.join("other"), count).expect("create the repository");
        let [mut now, mut next] =
            create_repository(&repositories.join("default"), 0).expect("create the repository");
        let file = accounts::AccountsFile::of(&layout);
        file.write(&accounts(count)).expect("write the accounts");
        let log = start(&layout, &runtime);
        group.bench_function(BenchmarkId::new("commit", count), |b| {
            b.iter(|| {
                log.propose(Submission::by_server(), &move_boot(now, next), None)
                    .expect("commit the change");
                std::mem::swap(&mut now, &mut next);
            });
        });
        runtime.block_on(log.stop());
    }
    group.finish();
}

/// Writes `days` files of 1,000 records, which the first start adopts.
fn write_audit_log(layout: &Layout, days: u64) -> std::io::Result<()> {
    std::fs::create_dir_all(layout.audit())?;
    let line = |serial| {
        let record = serde_json::json!({
                    "serial": serial, "when": 0, "who": "root", "credential": "host", "from": "m0", "action": "host", "what": "",
        });
        format!("{record}\n")
    };
    for first in (1..days * 1_000).step_by(1_000) {
        std::fs::write(
            layout.audit().join(format!("{first:012}.jsonl")),
            String::from_iter((first..first + 1_000).map(line)),
        )?;
    }
    Ok(())
}

fn audit(c: &mut Criterion) {
    let mut group = c.benchmark_group("audit");
    group.sample_size(20);
    for days in [0, 400] {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let layout = Layout::new(dir.path());
        let [mut now, mut next] = create_repository(&layout.repositories().join("default"), 0)
            .expect("create the repository");
        write_audit_log(&layout, days).expect("write the audit log");
        let with_log = |work: &mut dyn FnMut(&Log)| {
            let runtime = Runtime::new().expect("start the runtime");
            let log = start(&layout, &runtime);
            work(&log);
            runtime.block_on(log.stop());
        };
        with_log(&mut |_| {});
        group.bench_function(BenchmarkId::new("start", days), |b| b.iter(|| with_log(&mut |_| {})));
        with_log(&mut |log| {
            group.bench_function(BenchmarkId::new("commit", days), |b| {
                b.iter(|| {
                    log.propose(Submission::by_server(), &move_boot(now, next), None)
                        .expect("commit the change");
                    std::mem::swap(&mut now, &mut next);
                });
            });
        });
    }
    group.finish();
}

criterion_group!(benches, state, audit);
criterion_main!(benches);
