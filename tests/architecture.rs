//! The rules of docs/architecture.md, checked against the manifests and the sources.
//!
//! The sources are read line by line. That is enough because `cargo fmt` fixes their layout.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const MAX_FILES_PER_TYPE: usize = 5;
const MAX_FOLDER_ENTRIES: usize = 25;

/// Each directory of crates in `src/`, and the other groups that its crates may depend on.
const GROUPS: [(&str, &[&str]); 4] = [
    ("server", &["checker", "common"]),
    ("node", &["checker", "common"]),
    ("checker", &["common"]),
    ("common", &[]),
];
/// From the top to the bottom.
const LAYERS: [&str; 6] =
    ["programs", "interfaces", "services", "storage", "decisions", "foundations"];

/// A crate as the table in src/lib.rs lists it.
struct Crate {
    group: &'static str,
    name: &'static str,
    /// The index in [`LAYERS`].
    layer: usize,
    is_pure: bool,
}

impl Crate {
    fn directory(&self) -> PathBuf {
        Path::new("src").join(self.group).join(self.name)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory().join(file)).unwrap()
    }

    /// Dependencies of the tests count too.
    fn depends_on(&self, other: &Crate) -> bool {
        self.read("Cargo.toml").contains(&format!("\necconfigd-{}", other.name))
    }
}

/// The table is the only definition of the layers, so it cannot go stale.
fn crates() -> Vec<Crate> {
    let rows = include_str!("../src/lib.rs").lines().filter_map(|line| line.strip_prefix("//! |"));
    let mut crates = Vec::new();
    let mut group = "";
    // The header and `daemon`, which is not a crate, come before the first group.
    for row in rows.skip_while(|row| !row.starts_with(" `")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        if !cells[0].is_empty() {
            group = cells[0].trim_matches('`');
        }
        let (name, remark) = cells[1][1..].split_once('`').unwrap();
        let layer = LAYERS.iter().position(|layer| *layer == cells[2]).unwrap();
        crates.push(Crate { group, name, layer, is_pure: remark.contains("pure") });
    }
    crates
}

/// The names of all packages that a crate links, itself included.
fn linked_packages(name: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--frozen", "--edges=normal", "--prefix=none", "--package"]);
    let output = cargo.arg(format!("ecconfigd-{name}")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn walk(dir: &Path) -> Vec<PathBuf> {
    let below =
        |path: PathBuf| if path.is_dir() { [walk(&path), vec![path]].concat() } else { vec![path] };
    entries(dir).into_iter().flat_map(below).collect()
}

/// Every Rust source file in src/, without its unit tests.
fn sources() -> Vec<(PathBuf, String)> {
    let is_test = |path: &Path| path.iter().any(|part| part == "tests" || part == "tests.rs");
    let files = walk(Path::new("src")).into_iter();
    let files = files.filter(|path| {
        path.extension().is_some_and(|extension| extension == "rs") && !is_test(path)
    });
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).unwrap();
        (path, text.split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned())
    };
    files.map(read).collect()
}

#[test]
fn crate_map_lists_every_crate() {
    let listed: BTreeSet<_> = crates().iter().map(Crate::directory).collect();
    let present = walk(Path::new("src")).into_iter().filter(|dir| dir.join("Cargo.toml").exists());
    assert_eq!(listed, present.collect());
    let workspace = include_str!("../Cargo.toml").split("[workspace.package]").next().unwrap();
    for directory in listed {
        let is_default = workspace.contains(&format!("{directory:?}"));
        assert!(
            is_default,
            "add {directory:?} to default-members, or `cargo test` skips its tests"
        );
    }
}

#[test]
fn crates_depend_only_on_the_groups_below_their_own() {
    let crates = crates();
    for user in &crates {
        let (_, below) = GROUPS.iter().find(|(group, _)| *group == user.group).unwrap();
        for used in crates.iter().filter(|used| user.depends_on(used)) {
            let is_allowed = used.group == user.group || below.contains(&used.group);
            assert!(is_allowed, "{:?} depends on {:?}", user.directory(), used.directory());
        }
    }
}

#[test]
fn no_crate_depends_on_a_higher_layer() {
    let crates = crates();
    for user in &crates {
        for used in crates.iter().filter(|used| user.depends_on(used)) {
            let is_allowed = used.layer >= user.layer;
            assert!(
                is_allowed,
                "{} depends on {}, which is in a higher layer",
                user.name, used.name
            );
        }
    }
}

#[test]
fn pure_crates_link_no_runtime_database_or_libgit2() {
    let pure: Vec<_> =
        crates().into_iter().filter(|member| member.is_pure).map(|member| member.name).collect();
    assert_eq!(pure.len(), 5, "{pure:?}");
    for name in pure {
        let linked = linked_packages(name);
        for banned in ["tokio", "hyper", "redb", "libgit2-sys"] {
            assert!(!linked.contains(banned), "{name} links {banned}");
        }
    }
}

#[test]
fn clippy_keeps_clocks_and_files_out_of_pure_crates() {
    for pure in crates().into_iter().filter(|member| member.is_pure) {
        let rules = pure.read("clippy.toml");
        for banned in ["Instant::now", "SystemTime::now", "std::fs::File"] {
            assert!(rules.contains(banned), "the clippy.toml of {} allows {banned}", pure.name);
        }
    }
}

/// The agent reports events, so that the program that runs it decides what is shown, and how.
#[test]
fn agent_cannot_print() {
    // `ecconfigd_base::print` also has functions that only make text safe to show.
    const ESCAPING: [&str; 3] = [
        "print::printable;",
        "print::printable_truncated_list;",
        "print::{printable, printable_truncated_list};",
    ];
    const BANNED_MODULES: [&str; 2] = ["print", "json"];
    const BANNED_CALLS: [&str; 5] = ["print!", "println!", "stdout()", "stderr()", "stdin()"];
    let mut found = Vec::new();
    for (path, text) in sources().into_iter().filter(|(path, _)| path.starts_with("src/node/agent"))
    {
        for (index, line) in text.lines().enumerate() {
            let code = line.split("//").next().unwrap();
            let is_import = code.contains("ecconfigd_base::");
            let is_escaping = ESCAPING.iter().any(|import| code.ends_with(import));
            let mut words = code.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
            let imports_output =
                is_import && !is_escaping && words.any(|word| BANNED_MODULES.contains(&word));
            let writes = BANNED_CALLS.iter().any(|call| code.contains(call));
            if imports_output || writes {
                found.push(format!("{}:{}: {}", path.display(), index + 1, code.trim()));
            }
        }
    }
    assert!(found.is_empty(), "emit an `AgentEvent` instead: {found:#?}");
    let manifest = fs::read_to_string("src/node/agent/Cargo.toml").unwrap();
    for banned in ["indicatif", "libsystemd", "rpassword"] {
        assert!(!manifest.contains(banned), "agent depends on {banned}");
    }
}

#[test]
fn nothing_that_a_run_imports_starts_a_run() {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, text) in sources() {
        let Ok(below) = path.strip_prefix("src/node/agent") else { continue };
        let module = Path::new(below.iter().next().unwrap()).file_stem().unwrap();
        let statements = text.split(';').filter_map(|statement| {
            statement.split_once("use crate::").or(statement.split_once("use super::"))
        });
        let words = statements.flat_map(|(_, paths)| paths.split([':', '{', '}', ',', ' ', '\n']));
        imports.entry(module.display().to_string()).or_default().extend(words.map(str::to_owned));
    }

    let mut reached = BTreeSet::from(["run"]);
    let mut queue = vec!["run"];
    while let Some(module) = queue.pop() {
        for import in imports.get(module).into_iter().flatten() {
            assert_ne!(import, "run", "{module} is in an import circle with run");
            queue.extend(reached.insert(import).then_some(import.as_str()));
        }
    }
    assert!(reached.contains("state") && imports["monitor"].contains("run"));
}

#[test]
fn every_crate_states_its_invariant() {
    for member in crates() {
        let text = member.read("lib.rs");
        let mut comment = text.lines().take_while(|line| line.starts_with("//!"));
        assert!(comment.any(|line| line.starts_with("//! Invariant:")), "{}", member.name);
    }
}

#[test]
fn no_folder_has_too_many_entries() {
    for dir in walk(Path::new("src")).into_iter().filter(|path| path.is_dir()) {
        let count = entries(&dir).len();
        assert!(count <= MAX_FOLDER_ENTRIES, "{} has {count} entries", dir.display());
    }
}

#[test]
fn no_type_is_scattered() {
    // The files that have methods, by crate and type.
    let mut types: BTreeMap<(String, String), BTreeSet<PathBuf>> = BTreeMap::new();
    for (path, text) in sources() {
        let package = path.ancestors().find(|dir| dir.join("Cargo.toml").exists()).unwrap();
        let package = package.display().to_string();
        for block in text.split("\nimpl").skip(1) {
            let (head, _) = block.split_once('{').unwrap();
            if head.contains(" for ") {
                continue;
            }
            let name =
                head.strip_prefix('<').map_or(head, |generic| generic.split_once("> ").unwrap().1);
            let name = name.trim().split(['<', ' ', '\n']).next().unwrap().to_owned();
            types.entry((package.clone(), name)).or_default().insert(path.clone());
        }
    }
    assert!(types[&("src/server/repository".into(), "Store".into())].len() > 1);
    for ((package, name), files) in types {
        assert!(files.len() <= MAX_FILES_PER_TYPE, "{package}::{name} is in {files:#?}");
    }
}

/// Rewording a message must never change what the programs do.
#[test]
fn no_decision_depends_on_the_text_of_a_message() {
    const EXCEPTION: &str = "// Compares text:";
    let mut found = Vec::new();
    for (path, text) in sources() {
        let lines: Vec<&str> = text.lines().collect();
        for (index, line) in lines.iter().enumerate().filter(|(_, line)| compares_prose(line)) {
            if !lines[index.saturating_sub(5)..index].iter().any(|above| above.contains(EXCEPTION))
            {
                found.push(format!("{}:{}: {}", path.display(), index + 1, line.trim()));
            }
        }
    }
    assert!(found.is_empty(), "use an error code, or say why not in `{EXCEPTION} …`: {found:#?}");
}

/// Whether a line searches an error's text, or compares anything with a literal of several words.
fn compares_prose(line: &str) -> bool {
    const SEARCHES: [&str; 5] =
        [".contains(", ".starts_with(", ".ends_with(", ".strip_prefix(", ".strip_suffix("];
    const MESSAGES: [&str; 6] =
        ["message()", "message", "detail", "reason", "why", "error.to_string()"];
    let is_prose = |rest: &str| {
        let literal =
            rest.strip_prefix('"').and_then(|quoted| quoted.split('"').next()).unwrap_or("");
        let is_word = |word: &&str| word.len() > 1 && word.chars().all(char::is_alphabetic);
        literal.split(' ').filter(is_word).count() > 1 && literal.contains(char::is_lowercase)
    };
    let searches_message =
        |search: &&str| MESSAGES.iter().any(|message| line.contains(&format!("{message}{search}")));
    let mut comparisons = SEARCHES.iter().chain(&[" == ", " != "]);
    !line.trim_start().starts_with("//")
        && (SEARCHES.iter().any(searches_message)
            || comparisons.any(|comparison| line.split(comparison).skip(1).any(is_prose)))
}

#[test]
fn comparisons_of_prose_are_recognized() {
    assert!(compares_prose(r#"if text.starts_with("approval is needed") {"#));
    assert!(compares_prose(r#"_ if refusal == "fetch first" => retry(),"#));
    assert!(compares_prose("() if why.contains(UNKNOWN_OUTCOME) => {"));
    assert!(!compares_prose(r#"name.strip_prefix("refs/heads/")"#));
    assert!(!compares_prose(r#"line.strip_prefix("want ")"#));
}

/// `Message` does not look for labels, so such a line would be printed as a detail, and be missing from `hints` in JSON.
#[test]
fn no_string_embeds_a_note_or_a_hint() {
    let mut found = Vec::new();
    for (path, text) in sources() {
        let mut previous = "";
        for (index, line) in text.lines().map(str::trim).enumerate() {
            if embeds_label(previous, line) {
                found.push(format!("{}:{}: {line}", path.display(), index + 1));
            }
            previous = line;
        }
    }
    assert!(found.is_empty(), "use `Message::note` or `Message::hint`: {found:#?}");
}

/// Whether a string, or a line in it, begins with a label.
fn embeds_label(previous: &str, line: &str) -> bool {
    let continues_string = previous.ends_with('\\');
    let has_label = |label: &str| {
        line.contains(&format!("\"{label}"))
            || line.contains(&format!("\\n{label}"))
            || continues_string && line.starts_with(label)
    };
    !line.starts_with("//") && (has_label("note: ") || has_label("hint: "))
}

#[test]
fn embedded_labels_are_recognized() {
    assert!(embeds_label("", r#"fail("failed\nhint: retry")"#));
    assert!(embeds_label("", r#"let note = "note: unchanged";"#));
    assert!(embeds_label(r#""failed\n\"#, r#"hint: retry""#));
    assert!(!embeds_label("fn show(", "hint: &str,"));
}

#[test]
fn every_path_on_the_architecture_page_exists() {
    let quoted = include_str!("../docs/architecture.md").split('`').skip(1).step_by(2);
    let paths: Vec<_> =
        quoted.filter(|text| text.ends_with(".rs") || text.ends_with('/')).collect();
    assert!(paths.len() > 40, "{paths:?}");
    for path in paths {
        assert!(Path::new("src").join(path).exists() || Path::new(path).exists(), "{path}");
    }
}

/// Otherwise nothing would run that suite.
#[test]
fn every_suite_that_cargo_test_leaves_out_is_in_the_alias() {
    let alias = include_str!("../.cargo/config.toml");
    let targets = include_str!("../Cargo.toml").split("[[test]]\nname = \"").skip(1);
    for target in targets {
        let (name, _) = target.split_once('"').unwrap();
        assert!(alias.contains(&format!("--test {name}")), "add {name} to `cargo end-to-end`");
    }
}
