//! Hostile sites must be validated in bounded time, and must not turn off the checks in silence.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_evaluate::OptionQuery;
use ecconfigd_momentum::config::{Code, Severity};
use ecconfigd_settings::Settings;

use super::TestFiles;
use crate::{FileAnalysis, Files, Format, Site, analyze, validate_change};

const MAIN: &str = "default/ecelerity.conf";

/// Far more than any of these sites needs without optimization, and far less than it would need without the limits.
const MAX_TIME: Duration = Duration::from_secs(60);

/// Validates the change from a small site to these files, runs a query, and returns the diagnostics.
fn examine(files: impl IntoIterator<Item = (String, String)>) -> Vec<String> {
    let start = Instant::now();
    let before = TestFiles::new(&[(MAIN, "Max_Retries = 1")]);
    let after =
        files.into_iter().fold(before.clone(), |all, (path, text)| all.with(&[(&path, &text)]));
    let site = after.site();
    let report = validate_change(&before.site(), &site, &Default::default());
    let domain = format!("{}.example", "a".repeat(60));
    let query = OptionQuery::parse(&["domain", &domain, "max_retries"]).unwrap();
    query.answer(site.configuration(), site.configuration().nodes().all()).unwrap();
    assert!(start.elapsed() < MAX_TIME, "{:?}", start.elapsed());
    after.lines(report)
}

#[test]
fn include_bomb_is_reported() {
    let file = |index| {
        (format!("default/{index}.conf"), format!("include \"{}.conf\"\n", index + 1).repeat(9))
    };
    let ends = [(MAIN, "include \"0.conf\""), ("default/25.conf", "Max_Retries = 2")];
    let lines =
        examine((0..25).map(file).chain(ends.map(|(path, text)| (path.into(), text.into()))));
    assert!(lines.iter().any(|line| !line.starts_with("note")), "{lines:?}");
}

#[test]
fn directory_whose_files_all_include_it_is_reported() {
    let file = |index| (format!("default/d/{index}.conf"), "include \"../d\"".to_owned());
    let lines = examine((0..40).map(file).chain([(MAIN.into(), "include \"d\"".into())]));
    assert!(lines.iter().any(|line| line.starts_with("warning")), "{lines:?}");
}

#[test]
fn huge_files_are_reported_as_unchecked() {
    let lines = examine([
        (MAIN.into(), "include \"huge.conf\"".into()),
        ("default/huge.conf".into(), "Max_Retries = 2\n".repeat(300_000)),
        ("default/huge.lua".into(), "x = 1\n".repeat(200_000)),
    ]);
    assert_eq!(
        lines.iter().filter(|line| line.contains("was not checked")).count(),
        2,
        "{lines:?}"
    );
}

#[test]
fn small_files_that_expand_in_memory_are_reported_as_unchecked() {
    let entities = format!("<!DOCTYPE a [<!ENTITY e 'x'>]><a>{}</a>", "&e;".repeat(1_000));
    let namespaces = format!("<a>{}</a>", "<b xmlns='u'/>".repeat(9_000));
    for (format, text) in
        [(Format::Lua, "a=1;".repeat(26_000)), (Format::Xml, entities), (Format::Xml, namespaces)]
    {
        let found = analyze(format, text.as_bytes()).diagnostics;
        assert!(matches!(&found[..], [note] if note.code == Code::TooLarge), "{text:.40}");
    }
}

#[test]
fn errors_do_not_multiply_the_text_that_they_quote() {
    let text = "a".repeat(20_000) + &"'a".repeat(60);
    assert!(analyze(Format::Configuration, text.as_bytes()).size() < 3 * text.len());
}

#[test]
fn pathological_patterns_are_bounded() {
    let nested = format!("{}a{}", "(".repeat(5_000), ")".repeat(5_000));
    let patterns =
        ["^(a+)+$", "^(a|aa)*b", "((a{999}){999}){999}", "(.*){99}x", "(a*)*\\1b", &nested];
    let stanza =
        |pattern| format!("Domain \"/{pattern}/\" {{ Max_Retries = 2 Blackhole = true }}\n");
    examine([(MAIN.into(), patterns.map(stanza).concat())]);
}

#[test]
fn many_listeners_and_conflicts_are_bounded() {
    let listener = |index| {
        format!("ESMTP_Listener {{ Listen \"10.0.{}.{}:25\" {{ }} }}\n", index / 250, index % 250)
    };
    let file = |index| {
        (format!("default/d/{index}.conf"), format!("Max_Retries = {index}\n{}", listener(index)))
    };
    examine([(MAIN.into(), "include \"d\"".into())].into_iter().chain((0..1_000).map(file)));
}

#[test]
fn limits_cannot_switch_off_refused_risks() {
    let relay = "ESMTP_Listener { Listen \":25\" { Open_Relay = true } }";
    let settings = Settings::parse(b"validation { refuse_risks = ( all ) }").unwrap();
    let before = TestFiles::new(&[(MAIN, "include \"0.conf\""), ("default/0.conf", "#")]);
    let with = |files: Vec<(String, String)>| {
        let files = Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text)));
        before.clone().with(&files)
    };
    let link = |index| (format!("default/{index}.conf"), format!("include \"{}.conf\"", index + 1));
    let deep = with((0..40).map(link).collect()).with(&[("default/40.conf", relay)]);
    let large = with(vec![("default/0.conf".into(), " ".repeat(5 << 20) + relay)]);
    let wide = with((0..2_000).map(|index| (format!("mta{index}/0.conf"), "#".into())).collect());
    let wide = wide.with(&[("default/0.conf", ""), ("z/0.conf", relay)]);
    let dense = with(vec![("default/0.conf".into(), "a{}".repeat(340_000) + relay)]);
    for after in [deep, large, wide, dense] {
        let before = before.site();
        let after = after.site();
        let worst = |before, policy| {
            let found = validate_change(before, &after, policy).diagnostics.into_iter();
            let found = found
                .map(|found| found.diagnostic)
                .filter(|diagnostic| diagnostic.code == Code::TooLarge);
            found.map(|diagnostic| diagnostic.severity).max()
        };
        let strict = settings.validation.of("west");
        let lenient = ecconfigd_settings::ValidationSettings {
            refused_risks: Default::default(),
            ..strict.clone()
        };
        assert_eq!(worst(&before, strict), Some(Severity::Error));
        assert_eq!(worst(&after, strict), Some(Severity::Warning));
        assert!(worst(&before, &lenient).is_some_and(|severity| severity < Severity::Error));
        assert_eq!(worst(&after, &lenient), None);
    }
}

#[test]
fn memory_for_all_files_is_bounded_and_those_that_nodes_read_come_first() {
    struct Copies(Arc<FileAnalysis>);
    impl Files for Copies {
        fn paths(&self) -> Vec<String> {
            (0..1_000)
                .map(|index| format!("default/{index}.conf"))
                .chain([MAIN.into(), "global/mbus.conf".into()])
                .collect()
        }

        fn analysis(&self, _: &str, _: Format) -> io::Result<Arc<FileAnalysis>> {
            Ok(Arc::clone(&self.0))
        }
    }
    let text = format!("Hostname = \"{}\"", "a".repeat(300_000));
    let copies = Copies(Arc::new(analyze(Format::Configuration, text.as_bytes())));
    let site = Site::read(&copies).unwrap();
    assert!(site.size() < 26 << 20, "{}", site.size());
    assert_eq!(site.configuration().gaps().count(), 0);
    assert_eq!(site.files["default/999.conf"].diagnostics[0].code, Code::TooLarge);
    assert!(Arc::ptr_eq(&site.files["global/mbus.conf"], &copies.0));
    let next_change = validate_change(&site, &site, &Default::default()).diagnostics;
    assert!(matches!(&next_change[..], [found] if found.diagnostic.code == Code::TooLarge));
}

#[test]
fn password_in_an_included_url_is_masked() {
    let site = TestFiles::new(&[(MAIN, "include \"https://mta:hunter2@example.com/a\"")]).site();
    let gap = site.configuration().gaps().next().unwrap();
    assert_eq!(gap.path, "https://mta:********@example.com/a");
}
