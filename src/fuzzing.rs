//! One function for each fuzz target in `fuzz/`. Each must accept arbitrary bytes without panicking or hanging.
//!
//! This module is compiled only for tests and with `cfg(fuzzing)`. A crate's private parsers are called through its
//! own `fuzzing` module.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, LazyLock};

use ecconfigd_api::NodeReport;
use ecconfigd_evaluate::OptionQuery;
use ecconfigd_fleet::traffic::{CounterReading, TrafficHistory};
use ecconfigd_git::protocol::{
    self, Id, ObjectLookup, Pkt, PktReader, PushRequest, ShallowUpdate, pkt,
};
use ecconfigd_momentum::masking::{mask, mask_bytes, mask_in_place, mask_patch, masked_ranges};
use ecconfigd_momentum::{ClusterBoot, config, peers};
pub use ecconfigd_replication::fuzzing::member_message;
pub use ecconfigd_repository::fuzzing::{pack_copy, pack_objects};
pub use ecconfigd_routes::fuzzing::http_request;
use ecconfigd_secrets::{MAX_PLAINTEXT_BYTES, SecretKey};
use ecconfigd_settings::{Settings, ValidationSettings};
pub use ecconfigd_subversion::import::svn_dump;
use ecconfigd_validation as validation;
use ecconfigd_validation::{
    FileAnalysis, Files, Format, Site, effective_diff, human, validate_all, validate_change,
};

/// Checks that parsed pkt-lines round-trip.
pub fn pkt_line(data: &[u8]) {
    let mut reader = PktReader::new(data);
    while let Ok(Some(line)) = reader.read_raw() {
        let mut written = Vec::new();
        match line {
            Pkt::Data(content) => pkt::data(&mut written, content),
            Pkt::Flush => pkt::flush(&mut written),
            Pkt::Delimiter => pkt::delimiter(&mut written),
            Pkt::ResponseEnd => continue,
        }
        let again = PktReader::new(&written[..]).read_raw().map(|again| again == Some(line));
        assert!(again.is_ok_and(|is_same| is_same));
    }
}

/// Parses a `git-upload-pack` request in protocol versions 0 and 2, and runs the negotiation.
pub fn fetch_request(data: &[u8]) {
    let cut = ShallowUpdate { shallow: vec![Id::ZERO], unshallow: vec![Id::ZERO] };
    if let Ok(Some((request, end))) = protocol::parse_fetch_v0(data) {
        let cut = request.deepen.as_ref().map(|_| &cut);
        read_all(&protocol::negotiate_v0(&request, end, cut, &mut SomeObjects).lines);
    }
    match protocol::parse_v2(data) {
        Ok(Some(protocol::V2Command::Fetch(request))) => {
            let cut = request.deepen.as_ref().map(|_| &cut);
            read_all(&protocol::negotiate_v2(&request, cut, &mut SomeObjects).lines);
        }
        Ok(Some(protocol::V2Command::LsRefs(request))) => {
            let head = protocol::Advertised {
                name: "refs/heads/boot",
                target: Id::ZERO,
                peeled: Some(Id::ZERO),
            };
            read_all(&request.response(head.name, [head].into_iter()));
        }
        Ok(None) | Err(_) => {}
    }
}

/// Parses the commands that precede a pushed pack, also at the start of a joint push. The pack must remain unread.
pub fn push_request(mut data: &[u8]) {
    let mut pushes = data;
    if let Ok(Some(length)) = protocol::parse_joint_head(&mut pushes) {
        let encoded = protocol::encode_joint_head(length);
        assert_eq!(protocol::parse_joint_head(&encoded[..]).ok(), Some(Some(length)));
        data = pushes;
    }
    let Ok((request, rest)) = PushRequest::parse(data) else { return };
    assert!(data.ends_with(rest));
    assert!(request.commands.iter().all(|command| !command.name.contains(char::is_control)));
}

/// Parses a mail server configuration file. The tokens must cover the file, and all error spans must be in bounds.
pub fn config(data: &[u8]) {
    let (text, _) = config::decode(data);
    let syntax = config::parse(&text);
    let length: usize = syntax.tokens.iter().map(|token| token.span.text(&text).len()).sum();
    assert_eq!(length, text.len());
    let is_inside =
        |found: &config::Diagnostic| text.get(found.span.start..found.span.end).is_some();
    assert!(syntax.diagnostics.iter().all(is_inside));
    let has_errors = !syntax.diagnostics.is_empty();
    assert!(Settings::parse(data).is_err() || !has_errors);
}

/// Validates a subcluster that consists of one file. The first byte selects the file's format.
pub fn examine(data: &[u8]) {
    const PATHS: [&str; 9] = [
        "default/ecelerity.conf",
        "global/msgc_server.conf",
        "global/mbus.conf",
        "default/a.lua",
        "default/a.json",
        "default/a.xml",
        "default/a.pem",
        "default/cluster.boot",
        "default/environment",
    ];
    allow_caught_panics();
    let Some((&number, content)) = data.split_first() else { return };
    let file = MemoryFiles([(PATHS[usize::from(number) % PATHS.len()], content)].into());
    let site = Site::read(&file).expect("the files are in memory");
    let report = validate_all(&site, &ValidationSettings::default());
    let (text, _) = config::decode(content);
    for found in &report.diagnostics {
        let span = found.diagnostic.span;
        assert!(text.get(span.start..span.end).is_some(), "{found:?}");
    }
    human(&report, &|_| Some(content.to_vec()));
}

/// Validates, queries and compares two revisions of a site. The first line is a query, and each line `@PATH` starts a
/// file. If a path is repeated, its first text is the old version and its last text the new one.
pub fn site(data: &[u8]) {
    allow_caught_panics();
    let input = String::from_utf8_lossy(data);
    let mut parts = input.split("\n@");
    let words = Vec::from_iter(parts.next().unwrap_or_default().split(' '));
    let mut old = BTreeMap::new();
    let mut new = BTreeMap::new();
    for (path, text) in parts.filter_map(|part| part.split_once('\n')) {
        // Git rejects the other paths.
        if path.split('/').all(|name| !["", ".", ".."].contains(&name)) {
            old.entry(path).or_insert(text.as_bytes());
            new.insert(path, text.as_bytes());
        }
    }
    let old_files = MemoryFiles(old);
    let new_files = MemoryFiles(new);
    let before = Site::read(&old_files).expect("the files are in memory");
    let after = Site::read(&new_files).expect("the files are in memory");
    let policy = ValidationSettings::default();
    for report in [validate_all(&after, &policy), validate_change(&before, &after, &policy)] {
        human(&report, &|path| new_files.0.get(path).map(|content| content.to_vec()));
    }
    assert_eq!(validate_change(&after, &after, &policy).diagnostics, []);
    if let Ok(query) = OptionQuery::parse(&words) {
        let _ = query.answer(after.configuration(), after.configuration().nodes().all());
    }
    effective_diff(&before, &after, &new_files.paths(), None);
    assert!(effective_diff(&after, &after, &[], None).changes.is_empty());
}

/// libFuzzer's hook aborts on every panic, including the Lua parser's panics that we catch.
fn allow_caught_panics() {
    #[cfg(fuzzing)]
    {
        static HOOK: std::sync::Once = std::sync::Once::new();
        HOOK.call_once(|| std::panic::set_hook(Box::new(|panic| eprintln!("{panic}"))));
    }
}

/// The contents of a subcluster's files, by path.
struct MemoryFiles<'d>(BTreeMap<&'d str, &'d [u8]>);

impl Files for MemoryFiles<'_> {
    fn paths(&self) -> Vec<String> {
        self.0.keys().map(|&path| path.to_owned()).collect()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        Ok(Arc::new(validation::analyze(format, self.0[path])))
    }
}

/// Parses `msgc_server.conf` and `mbus.conf`.
pub fn peers(data: &[u8]) {
    for peers in [peers::from_msgc_server(data), peers::from_mbus(data)] {
        for peer in peers.into_iter().flatten() {
            assert_eq!(peer.address.to_string().parse(), Ok(peer.address));
        }
    }
}

/// Parses `cluster.boot`.
pub fn cluster_boot(data: &[u8]) {
    if let Ok(Ok(boot)) = std::str::from_utf8(data).map(ClusterBoot::parse) {
        assert!(!boot.cluster_name.is_empty() && !boot.repo.is_empty());
    }
}

/// Parses readings of traffic counters, separated by NUL. A server must accept the report that results from them.
pub fn counters(data: &[u8]) {
    let mut history = TrafficHistory::default();
    let mut now = 0;
    for output in data.split(|&byte| byte == 0) {
        now += 10_000;
        history.record(now, CounterReading::parse(output).map_err(|error| error.to_string()));
        // Another command of the node prints these.
        let _ = ecconfigd_fleet::probe::parse_listeners(&String::from_utf8_lossy(output));
    }
    let traffic = Some(Box::new(history.series(now)));
    let report = NodeReport {
        node: "mta1".into(),
        subcluster: "west".into(),
        traffic,
        ..NodeReport::default()
    };
    assert!(NodeReport::parse(&report.to_json()).is_some_and(|parsed| parsed.traffic.is_some()));
}

/// Parses a node's report. What a server keeps must be small and printable, and acceptable to other members.
pub fn node_report(data: &[u8]) {
    let Some(mut report) = NodeReport::parse(data) else { return };
    let json = report.to_json();
    assert!(json.len() <= NodeReport::MAX_BYTES && NodeReport::parse(&json).is_some());
    report.drop_traffic_series();
    let output = report.failure.map(|failure| failure.excerpt().reason());
    let NodeReport { error, restart, edited, differs, probe, warning, .. } = report;
    for text in [error, restart, edited, differs, probe, warning, output] {
        assert!(!text.unwrap_or_default().contains(char::is_control));
    }
}

/// Masks keys and passwords. Line numbers must stay valid, and so must offsets when masking in place.
pub fn masking(data: &[u8]) {
    assert!(masked_ranges(data).windows(2).all(|pair| pair[0].end <= pair[1].start));
    let lines = |bytes: &[u8]| bytes.split(|&byte| byte == b'\n').count();
    assert_eq!(lines(&mask_bytes(data)), lines(data));
    let text = String::from_utf8_lossy(data);
    assert_eq!(lines(mask(&text).as_bytes()), lines(data));
    assert_eq!(lines(mask_patch(&text).as_bytes()), lines(data));
    let masked = mask_in_place(&text);
    assert_eq!((masked.len(), masked.chars().count()), (text.len(), text.chars().count()));
}

/// The key that the seeds of [`secret`] are encrypted to. It protects nothing.
static SEED_KEY: LazyLock<SecretKey> = LazyLock::new(|| {
    let key = "AGE-SECRET-KEY-1L2N78D3TDW8CMF8PU5GKC7J6R077FR00NJD2VCKU65W2JRRKGY9SN4EL2C";
    key.parse().expect("the key is valid")
});

/// Decrypts a pushed `.age` file.
pub fn secret(data: &[u8]) {
    if let Ok(plaintext) = SEED_KEY.decrypt(data) {
        assert!(plaintext.len() <= MAX_PLAINTEXT_BYTES);
    }
}

/// A repository that has about half of all objects.
struct SomeObjects;

impl ObjectLookup for SomeObjects {
    fn has(&mut self, id: Id) -> bool {
        id.as_bytes()[0] & 1 == 0
    }

    fn is_ready(&mut self, common: &[Id]) -> bool {
        common.len() > 1
    }
}

/// Asserts that a response consists of complete pkt-lines.
fn read_all(lines: &[u8]) {
    let mut reader = PktReader::new(lines);
    while reader.read().expect("a response has only complete pkt-lines").is_some() {}
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::*;

    type Target = fn(&[u8]);

    const TARGETS: [(&str, Target); 17] = [
        ("cluster_boot", cluster_boot),
        ("config", config),
        ("counters", counters),
        ("examine", examine),
        ("fetch_request", fetch_request),
        ("http_request", http_request),
        ("masking", masking),
        ("member_message", member_message),
        ("node_report", node_report),
        ("pack_copy", pack_copy),
        ("pack_objects", pack_objects),
        ("peers", peers),
        ("pkt_line", pkt_line),
        ("push_request", push_request),
        ("secret", secret),
        ("site", site),
        ("svn_dump", svn_dump),
    ];

    fn files(dir: &Path) -> Vec<PathBuf> {
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect()
    }

    #[test]
    fn every_fuzz_target_survives_its_corpus() {
        for source in files(Path::new("fuzz/fuzz_targets")) {
            let name = source.file_stem().unwrap();
            let found = TARGETS.iter().find(|(known, _)| *known == name);
            let (_, target) = found.unwrap_or_else(|| panic!("add {name:?} to TARGETS"));
            let corpus = files(&Path::new("fuzz/seeds").join(name));
            assert!(!corpus.is_empty(), "{name:?} has no corpus");
            for file in corpus {
                println!("{}", file.display());
                let input = fs::read(file).unwrap();
                target(&input);
                // Truncated inputs reach the error paths, which valid ones do not.
                (0..input.len())
                    .step_by(input.len() / 64 + 1)
                    .for_each(|end| target(&input[..end]));
            }
        }
    }
}
