//! Validates a push to a live configuration of 2,000 files. The baseline is the same push to another branch, where
//! files are not validated. `benches/large-site` measures whole commands on a realistic site.

use std::hint::black_box;
use std::path::Path;

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use ecconfigd_changes::{ConfigStore, PushPart, Pusher, validate_push};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::access::Actor;
use ecconfigd_policy::roles::PushRights;
use ecconfigd_repository::BOOT;
use git2::{Oid, Repository, Signature};

const DIRECTORIES: usize = 100;
const FILES: usize = 20;

/// A mail server configuration file of 40 lines. Changing `number` renames its stanzas.
/// With warnings, the findings of all files exceed what the server caches.
fn content(number: usize, has_warnings: bool) -> String {
    let last = if has_warnings {
        "Relay_Hosts = ( \"192.0.2.0/24\" \"198.51.100.0/24\" )"
    } else {
        "Bind_Address = \"192.0.2.1\""
    };
    let stanza = format!(
        "Binding \"customer{number}\" {{\n  EHLO_Hostname = \"mta{number}.example.com\"\n  \
         Max_Outbound_Connections = {number}\n  {last}\n}}\n"
    );
    format!("# Customer {number}\n{}", stanza.repeat(8))
}

/// Creates a revision, and a second one that changes `changed` files.
fn create_repository(
    dir: &Path,
    changed: usize,
    has_warnings: bool,
) -> Result<[Oid; 2], git2::Error> {
    let repository = Repository::init_bare(dir.join("default"))?;
    let signature = Signature::now("bench", "bench@localhost")?;
    let commit = |first: usize, parent: Option<Oid>| {
        let mut root = repository.treebuilder(None)?;
        for directory in 0..DIRECTORIES {
            let mut tree = repository.treebuilder(None)?;
            for file in 0..FILES {
                let number = directory * FILES + file;
                let number =
                    if number % 100 == 1 && number / 100 < first { number + 9_000 } else { number };
                let blob = repository.blob(content(number, has_warnings).as_bytes())?;
                tree.insert(format!("{file}.conf"), blob, 0o100644)?;
            }
            root.insert(format!("{directory}"), tree.write()?, 0o040000)?;
        }
        let tree = repository.find_tree(root.write()?)?;
        let parent = parent.map(|id| repository.find_commit(id)).transpose()?;
        repository.commit(None, &signature, &signature, "Change", &tree, &Vec::from_iter(&parent))
    };
    let old = commit(0, None)?;
    let new = commit(changed, Some(old))?;
    repository.reference(BOOT, old, false, "")?;
    repository.reference("refs/heads/next", new, false, "")?;
    Ok([old, new])
}

fn checks(c: &mut Criterion) {
    let mut group = c.benchmark_group("checks");
    for (changed, has_warnings) in [(1, false), (20, false), (20, true)] {
        let files = if has_warnings { "files with 16,000 warnings" } else { "files" };
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let [old, new] =
            create_repository(dir.path(), changed, has_warnings).expect("create the repository");
        let open = || ConfigStore::open(dir.path().to_owned()).expect("open the repository");
        let push = |store: &ConfigStore, name: &str| {
            let subcluster = store.get("default").expect("find the subcluster");
            let old = if name == BOOT { old.into() } else { Id::ZERO };
            let command = RefCommand { old, new: new.into(), name: name.to_owned() };
            let pusher = Pusher {
                actor: Actor::Root,
                cluster: None,
                account: "bench",
                rights: PushRights::All,
                force_invalid: None,
                allowed_risks: &Default::default(),
                scheduled: None,
                source: ChangeSource::Push,
            };
            let part = PushPart {
                subcluster: &subcluster,
                quarantine: None,
                commands: &[command],
                pusher,
            };
            validate_push(store, &[part], &|| true).expect("validate the push").remove(0)
        };
        let store = open();
        assert!(!push(&store, BOOT).findings.has_errors);
        for (name, branch) in [("validated", BOOT), ("not validated", "refs/heads/other")] {
            group.bench_function(format!("{changed} of 2,000 {files}, {name}"), |b| {
                b.iter(|| push(black_box(&store), branch));
            });
        }
        group.bench_function(format!("{changed} of 2,000 {files}, cold cache"), |b| {
            b.iter_batched(open, |store| push(&store, BOOT), BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group!(benches, checks);
criterion_main!(benches);
