//! Looks up the newest revision of one of many subclusters, as every poll does.

use std::hint::black_box;
use std::path::Path;

use criterion::{Criterion, criterion_group, criterion_main};
use ecconfigd_changes::ConfigStore;
use ecconfigd_repository::BOOT;
use git2::{Repository, Signature};

const SUBCLUSTERS: usize = 20;

fn create_repositories(dir: &Path) -> Result<(), git2::Error> {
    for number in 0..SUBCLUSTERS {
        let repository = Repository::init_bare(dir.join(format!("subcluster{number}")))?;
        let tree = repository.find_tree(repository.treebuilder(None)?.write()?)?;
        let signature = Signature::now("bench", "bench@localhost")?;
        repository.commit(Some(BOOT), &signature, &signature, "First", &tree, &[])?;
    }
    Ok(())
}

fn head(c: &mut Criterion) {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    create_repositories(dir.path()).expect("create the repositories");
    let store = ConfigStore::open(dir.path().to_owned()).expect("open the repositories");
    let subcluster = store.get("subcluster7").expect("find the subcluster");
    assert_eq!(subcluster.snapshot().head.map(|head| head.revision), Some(1));
    let mut group = c.benchmark_group("head");
    group.bench_function("by name", |b| {
        b.iter(|| {
            let subcluster = store.get_if_open(black_box("subcluster7"))?.ok()?;
            subcluster.snapshot().head
        });
    });
    group.bench_function("without lookup", |b| b.iter(|| black_box(&subcluster).snapshot().head));
    group.finish();
}

criterion_group!(benches, head);
criterion_main!(benches);
