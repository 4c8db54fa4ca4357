//! Judges a push to the live configuration of 2,000 files, and the same push to another branch, whose files are not
//! checked.

use std::hint::black_box;
use std::path::Path;

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::roles::PushRights;
use ecconfigd_repository::{BOOT, Pusher, Store, validate_push};
use git2::{Oid, Repository, Signature};

const DIRECTORIES: usize = 100;
const FILES: usize = 20;

/// A file of the mail server with 40 lines. Another number renames its stanzas, so that all other files must be
/// looked at. With warnings, what is found in all files is more than the server keeps.
fn content(number: usize, has_warnings: bool) -> String {
    let last = match has_warnings {
        true => "Relay_Hosts = ( \"192.0.2.0/24\" \"198.51.100.0/24\" )",
        false => "Bind_Address = \"192.0.2.1\"",
    };
    let stanza = format!(
        "Binding \"customer{number}\" {{\n  EHLO_Hostname = \"mta{number}.example.com\"\n  \
         Max_Outbound_Connections = {number}\n  {last}\n}}\n"
    );
    format!("# Customer {number}\n{}", stanza.repeat(8))
}

/// Makes a revision, and one after it that changes so many files.
fn make(dir: &Path, changed: usize, has_warnings: bool) -> Result<[Oid; 2], git2::Error> {
    let repository = Repository::init_bare(dir.join("default"))?;
    let who = Signature::now("bench", "bench@localhost")?;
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
        repository.commit(None, &who, &who, "Change", &tree, &Vec::from_iter(&parent))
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
        let dir = tempfile::tempdir().expect("there is a place for temporary files");
        let [old, new] =
            make(dir.path(), changed, has_warnings).expect("a repository can be made there");
        let open = || Store::open(dir.path().to_owned()).expect("the repository can be read");
        let push = |store: &Store, name: &str| {
            let subcluster = store.get("default").expect("it is there");
            let old = if name == BOOT { old.into() } else { Id::ZERO };
            let command = RefCommand { old, new: new.into(), name: name.to_owned() };
            let pusher = Pusher {
                account: "bench",
                rights: PushRights::All,
                force_invalid: None,
                source: ChangeSource::Push,
            };
            validate_push(store, &subcluster, None, &[command], pusher, &|| true)
                .expect("it can be judged")
        };
        let store = open();
        assert!(!push(&store, BOOT).findings.has_errors);
        for (name, branch) in [("checked", BOOT), ("not checked", "refs/heads/other")] {
            group.bench_function(format!("{changed} of 2,000 {files}, {name}"), |b| {
                b.iter(|| push(black_box(&store), branch));
            });
        }
        group.bench_function(format!("{changed} of 2,000 {files}, after a start"), |b| {
            b.iter_batched(open, |store| push(&store, BOOT), BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group!(benches, checks);
criterion_main!(benches);
