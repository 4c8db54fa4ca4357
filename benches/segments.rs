//! Builds the fetch response for a node that is several revisions behind, by joining their segments.

use std::hint::black_box;
use std::path::Path;
use std::sync::Arc;

use criterion::{BatchSize, BenchmarkId, Criterion, criterion_group, criterion_main};
use ecconfigd_changes::ConfigStore;
use ecconfigd_git::protocol::{FetchRequest, V2Command, encode_fetch, parse_v2};
use ecconfigd_repository::{BOOT, Subcluster};
use git2::{Oid, Repository, Signature};

const REVISIONS: usize = 129;

/// Creates a repository in which each revision changes a different file.
fn create_repository(dir: &Path) -> Result<Vec<Oid>, git2::Error> {
    let repository = Repository::init_bare(dir.join("default"))?;
    let signature = Signature::now("bench", "bench@localhost")?;
    let mut commits: Vec<Oid> = Vec::new();
    let mut tree = repository.treebuilder(None)?;
    for number in 0..REVISIONS {
        let content = format!("option = {number}\n").repeat(50);
        tree.insert(format!("{number}.conf"), repository.blob(content.as_bytes())?, 0o100644)?;
        let parent = commits.last().map(|&id| repository.find_commit(id)).transpose()?;
        let parents: Vec<_> = parent.iter().collect();
        let files = repository.find_tree(tree.write()?)?;
        commits.push(repository.commit(
            Some(BOOT),
            &signature,
            &signature,
            "Change",
            &files,
            &parents,
        )?);
    }
    Ok(commits)
}

fn open(dir: &Path) -> Arc<Subcluster> {
    let store = ConfigStore::open(dir.to_owned()).expect("open the repositories");
    store.get("default").expect("find the subcluster")
}

fn update(known: Oid, newest: Oid) -> FetchRequest {
    let body = encode_fetch(&[newest.into()], &[known.into()]);
    match parse_v2(&body[..]) {
        Ok(Some(V2Command::Fetch(request))) => request,
        _ => panic!("not a fetch request"),
    }
}

fn segments(c: &mut Criterion) {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let repositories = dir.path().join("repo");
    let spool = dir.path().to_owned();
    let commits = create_repository(&repositories).expect("create the repository");
    let fetch = |subcluster: &Subcluster, request: &FetchRequest| {
        let response =
            subcluster.fetch(request, None, &spool, &|| true).expect("build the response");
        response.pack.expect("the response has a pack").len()
    };
    // Each of these requests builds and stores the segment of one revision.
    let subcluster = open(&repositories);
    for pair in commits.windows(2) {
        fetch(&subcluster, &update(pair[0], pair[1]));
    }
    let mut group = c.benchmark_group("segments");
    for revisions in [1, 16, 128] {
        let newest = commits.len() - 1;
        let request = update(commits[newest - revisions], commits[newest]);
        let id = BenchmarkId::new("joined", revisions);
        // A newly opened subcluster has no cached responses.
        group.bench_function(id, |b| {
            let fetch = |subcluster: Arc<Subcluster>| fetch(&subcluster, black_box(&request));
            b.iter_batched(|| open(&repositories), fetch, BatchSize::PerIteration);
        });
        let id = BenchmarkId::new("cached", revisions);
        group.bench_function(id, |b| b.iter(|| fetch(&subcluster, black_box(&request))));
    }
    group.finish();
}

criterion_group!(benches, segments);
criterion_main!(benches);
