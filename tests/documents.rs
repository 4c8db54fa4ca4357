//! Checks the documentation against the programs.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::error::ErrorKind;

#[path = "../examples/documents/commands.rs"]
mod commands;
#[path = "../examples/documents/page.rs"]
mod page;

const LOGGING: &str = include_str!("../docs/logging.md");
const CATALOG: &str = include_str!("../systemd/ecconfigd.catalog");
const EVENTS: &str = include_str!("../src/common/base/events.rs");

/// The message IDs in src/common/base/events.rs.
fn event_ids() -> BTreeSet<&'static str> {
    let values = EVENTS.lines().filter_map(|line| line.split_once(": &str = \""));
    values.map(|(_, value)| value.trim_end_matches("\";")).collect()
}

#[test]
fn journal_catalog_explains_every_event() {
    let explained: BTreeSet<&str> =
        CATALOG.lines().filter_map(|line| line.strip_prefix("-- ")).collect();
    assert_eq!(explained, event_ids());
    assert!(event_ids().iter().all(|id| id.len() == 32));
}

/// Lets documents refer to a type by name alone. `Error` is exempt: each crate has its own, as in the standard library.
#[test]
fn public_type_names_are_unique() {
    let mut seen = BTreeSet::new();
    // No document refers to the types of a test.
    let is_product = |file: &PathBuf| !file.iter().any(|name| name == "tests");
    for file in sources(Path::new("src")).into_iter().filter(is_product) {
        for line in
            fs::read_to_string(&file).unwrap().lines().filter(|line| line.starts_with("pub"))
        {
            let words = line.split(|c: char| !c.is_alphanumeric() && c != '_');
            let kinds = ["struct", "enum", "trait", "type"];
            let name = words.skip_while(|word| !kinds.contains(word)).nth(1);
            let is_new = name.is_none_or(|name| name == "Error" || seen.insert(name.to_owned()));
            assert!(is_new, "{}: another type has this name: {line}", file.display());
        }
    }
}

#[test]
fn logging_page_lists_every_event() {
    let ids = first_cells("| `").into_iter().filter(|cell| cell.len() == 32);
    assert_eq!(ids.collect::<BTreeSet<_>>(), event_ids());
}

#[test]
fn logging_page_lists_exactly_the_logged_fields() {
    let listed: BTreeSet<String> = first_cells("| `")
        .into_iter()
        .filter(|cell| cell.chars().all(|c| c.is_ascii_uppercase() || c == '_'))
        .map(str::to_lowercase)
        .collect();
    let mut logged = BTreeSet::new();
    // eccfg logs to the terminal, not to the journal.
    let server = sources(Path::new("src")).into_iter();
    for file in server.filter(|file| !file.starts_with("src/node")) {
        let source = fs::read_to_string(file).unwrap();
        for call in source.split("tracing::").skip(1).filter(|call| is_log_call(call)) {
            logged.extend(fields(call));
        }
    }
    assert!(logged.contains("subcluster") && logged.contains("message_id"), "{logged:?}");
    // This is tracing's name for the text of every event.
    logged.remove("message");
    assert_eq!(listed, logged);
}

#[test]
fn journal_catalog_uses_only_documented_fields() {
    let known: BTreeSet<&str> = first_cells("| `").into_iter().collect();
    for field in CATALOG.split('@').skip(1).step_by(2) {
        assert!(known.contains(field), "{field}");
    }
}

#[test]
fn manual_pages_list_exactly_the_options_in_help() {
    fn listed(program: &str, command: &clap::Command, words: &str) -> BTreeSet<String> {
        let nested = command.get_subcommands().flat_map(|subcommand| {
            listed(program, subcommand, &format!("{words}{} ", subcommand.get_name()))
        });
        nested.chain(options(&help(program, &format!("{words}--help")))).collect()
    }
    let ecconfigd = env!("CARGO_BIN_EXE_ecconfigd");
    assert_eq!(page_options("ecconfigd"), listed(ecconfigd, &ecconfigd::daemon::command(), ""));
    let eccfg = env!("CARGO_BIN_EXE_eccfg");
    let of_commands = listed(eccfg, &ecconfigd_eccfg::command(), "");
    assert_eq!(page_options("eccfg"), &of_commands | &options(&help(eccfg, "help --all")));
    let listed = options(&help(env!("CARGO_BIN_EXE_create_ssl_cert"), "--help"));
    assert_eq!(page_options("create_ssl_cert"), listed);
}

/// `--format` is added to every command. A new one is not done until its document is described.
#[test]
fn every_command_has_documented_json_output() {
    fn visit(
        command: &clap::Command,
        path: &str,
        without: &mut Vec<String>,
        new: &mut Vec<String>,
    ) {
        let schemas = include_str!("../docs/json-schema.json");
        for command in command.get_subcommands().filter(|command| !command.is_hide_set()) {
            let path = format!("{path} {}", command.get_name());
            visit(command, &path, without, new);
            if !command.get_arguments().any(|option| option.get_long() == Some("format")) {
                without.extend((!command.is_subcommand_required_set()).then_some(path));
            } else if !schemas.contains(&format!("{path:?}:")) {
                new.push(path);
            }
        }
    }
    let mut without = Vec::new();
    let mut undocumented = Vec::new();
    visit(&ecconfigd_eccfg::command(), "eccfg", &mut without, &mut undocumented);
    visit(&ecconfigd::daemon::command(), "ecconfigd", &mut without, &mut undocumented);
    without.sort();
    let exceptions = ["eccfg cat", "eccfg helper", "eccfg secret show", "eccfg watch"];
    assert_eq!(without, exceptions);
    assert!(
        undocumented.is_empty(),
        "missing from src/common/api/output/tests/commands.rs: {undocumented:?}"
    );
}

#[test]
fn manual_pages_list_exactly_the_exit_codes_in_use() {
    let failures = include_str!("../src/daemon/failure.rs").lines();
    let codes = failures.filter_map(|line| line.split_once(": u8 = ")).map(|(_, code)| code);
    // Commands that check something exit with status 1 if they find a problem.
    assert_eq!(exit_codes("ecconfigd"), numbers(codes.chain(["1;"])));
    let sources = [
        include_str!("../src/node/eccfg/outcome.rs"),
        include_str!("../src/node/eccfg/error.rs"),
        include_str!("../src/node/client/error.rs"),
    ];
    let codes = sources.iter().flat_map(|source| {
        let body = source.split("fn exit_code").nth(1).unwrap().split("\n    }\n").next().unwrap();
        let codes = body.lines().filter_map(|line| line.split_once(" => "));
        codes.map(|(_, code)| code).filter(|code| code.starts_with(|c: char| c.is_ascii_digit()))
    });
    assert_eq!(exit_codes("eccfg"), numbers(codes));
    let source = include_str!("../src/common/tls/create_ssl_cert.rs").split("fn exit_code").nth(1);
    let codes = source.unwrap().lines().filter_map(|line| line.split_once(" => "));
    assert_eq!(exit_codes("create_ssl_cert"), numbers(codes.map(|(_, code)| code)));
}

#[test]
fn manual_page_lists_every_server_file() {
    let layout = ecconfigd_base::layout::Layout::new("/");
    let paths = [
        layout.state(),
        layout.repositories(),
        layout.removed(),
        layout.certificates(),
        layout.accounts(),
        layout.htdigest(),
        layout.initial_passwords(),
        layout.lock(),
        layout.spool(),
        layout.cluster(),
        layout.nodes(),
        layout.node_keys(),
    ];
    let page = unescaped(&manual_page("ecconfigd"));
    for path in paths {
        assert!(page.contains(&format!(".I {}\n", path.display())), "{}", path.display());
    }
}

#[test]
fn manual_page_lists_the_actions_of_the_control_scripts() {
    let script = include_str!("../compat/ecconfigd_ctl");
    let page = manual_page("ecconfigd_ctl");
    let listed = page.lines().filter_map(|line| line.strip_prefix(".SS \"ecconfigd_ctl "));
    let listed: BTreeSet<&str> = listed.map(|rest| rest.trim_end_matches('"')).collect();
    assert_eq!(listed, actions(script, "Usage: ecconfigd_ctl "));
    let page = unescaped(&page);
    let words: BTreeSet<&str> = page.split(|c| !is_action_char(c)).collect();
    let script = include_str!("../compat/init.d/ecconfigd");
    assert!(words.is_superset(&actions(script, "Usage: /etc/init.d/ecconfigd ")));
}

fn pages() -> Vec<PathBuf> {
    let docs = sources(Path::new("docs")).into_iter();
    let docs = docs.filter(|file| file.extension().is_some_and(|extension| extension == "md"));
    docs.chain(["README.md", "CONTRIBUTING.md"].map(PathBuf::from)).collect()
}

/// Checks the part of a page that is generated from `source`, or rewrites it if `UPDATE` is set.
fn assert_generated(path: &str, source: &str, generated: &str) {
    let mark = format!("<!-- The rest of this page is generated from {source}. -->\n");
    let page = fs::read_to_string(path).unwrap();
    let (introduction, _) = page.split_once(&mark).unwrap();
    let expected = format!("{introduction}{mark}{generated}");
    match std::env::var_os("UPDATE") {
        Some(_) => fs::write(path, expected).unwrap(),
        None => assert!(page == expected, "{path} is stale: UPDATE=1 cargo test --test documents"),
    }
}

#[test]
fn settings_reference_is_up_to_date() {
    assert_generated(
        "docs/settings.md",
        "src/common/settings/stanzas.rs",
        &ecconfigd_settings::reference(),
    );
}

#[test]
fn assumptions_about_momentum_are_up_to_date() {
    let tables = ecconfigd_momentum::assumptions::page();
    assert_generated("docs/momentum.md", "src/common/momentum/assumptions.rs", &tables);
}

#[test]
fn the_index_and_the_book_list_every_page_in_the_same_order() {
    let links = |text: &'static str, prefix: &str| -> Vec<&str> {
        let rows = text.lines().filter_map(|line| line.strip_prefix(prefix));
        rows.filter_map(|row| row.split_once("](")?.1.split(')').next()).collect()
    };
    let index = links(include_str!("../docs/index.md"), "| [");
    assert_eq!(index, links(include_str!("../docs/SUMMARY.md"), "- ["));
    for page in pages().iter().filter_map(|page| page.strip_prefix("docs").ok()?.to_str()) {
        let is_listed = index.contains(&page) || ["index.md", "SUMMARY.md"].contains(&page);
        assert!(is_listed, "docs/index.md lacks {page}");
    }
}

#[test]
fn links_point_to_existing_files_and_headings() {
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let exists = file.exists() && (anchor.is_empty() || anchors(&file).contains(anchor));
            assert!(exists, "{}: broken link {link}", page.display());
        }
    }
}

/// The anchors that GitHub gives the headings of a page.
fn anchors(page: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(page).unwrap().to_lowercase();
    let headings = text.lines().filter_map(|line| line.strip_prefix('#')?.split_once(' '));
    let is_dropped = |c: char| !c.is_alphanumeric() && !" -_".contains(c);
    headings.map(|(_, heading)| heading.replace(is_dropped, "").replace(' ', "-")).collect()
}

/// In an interactive bash, `!` starts a history expansion even inside double quotes.
#[test]
fn an_interactive_bash_accepts_every_documented_command_unchanged() {
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        for line in blocks.flat_map(str::lines).filter(|line| line.contains('!')) {
            let mut bash = Command::new("bash");
            bash.args(["--norc", "-c", r#"set -o history -H; history -p -- "$LINE""#]);
            let output = bash.env("LINE", line).env("HISTFILE", "/dev/null").output().unwrap();
            let expanded = String::from_utf8_lossy(&output.stdout);
            assert_eq!(expanded.trim_end(), line.trim_end(), "{}", page.display());
        }
    }
}

#[test]
fn the_tests_reuse_every_dependency_that_the_programs_have_built() {
    let crates = |edges: &str| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["tree", "--frozen", "--prefix=none", "--format={p} {f}", "--edges", edges]);
        let output = cargo.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let tree = String::from_utf8(output.stdout).unwrap();
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect::<BTreeSet<_>>()
    };
    let programs = crates("normal,build");
    let tests = crates("normal,build,dev");
    let rebuilt: Vec<_> = programs.difference(&tests).collect();
    assert!(rebuilt.is_empty(), "dev-dependencies enable more features of {rebuilt:#?}");
}

#[test]
fn every_command_in_a_message_parses() {
    let mut programs = [ecconfigd_eccfg::command(), ecconfigd::daemon::command()];
    let files =
        ["src", "compat", "packaging", "systemd"].iter().flat_map(|dir| sources(Path::new(dir)));
    let is_test = |file: &Path| file.iter().any(|part| part == "tests" || part == "tests.rs");
    let mut count = 0;
    let mut failures = Vec::new();
    for file in files.filter(|file| !is_test(file)) {
        let text = message_text(&file);
        for program in &mut programs {
            for (start, _) in text.match_indices(&format!("`{} ", program.get_name())) {
                let command = text[start + 1..].split('`').next().unwrap();
                // A message may mention a command by name, but one that it tells the user to run must be complete.
                let must_be_complete =
                    text[..start].trim_end_matches(['\\', ' ']).ends_with(" run");
                if let Err(error) = parse_template(program, command, must_be_complete) {
                    failures.push(format!("{}: `{command}`\n{error}", file.display()));
                }
                count += 1;
            }
        }
    }
    assert!(count > 50, "found only {count} commands");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn invalid_commands_in_messages_are_detected() {
    let mut eccfg = ecconfigd_eccfg::command();
    for command in ["eccfg nonsense", "eccfg pull --nonsense", "eccfg rollback", "eccfg info FILE"]
    {
        assert!(parse_template(&mut eccfg, command, true).is_err(), "{command}");
    }
    for command in
        ["eccfg restore -r {number} FILE...", "eccfg rollout{option}", "eccfg log | head"]
    {
        assert!(parse_template(&mut eccfg, command, true).is_ok(), "{command}");
    }
}

/// The text of a file without Rust comments and unit tests, with continuation lines joined and quotes unescaped.
fn message_text(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap_or_default();
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
    lines.collect::<Vec<_>>().join("\n").replace("\\\n", "").replace("\\\"", "\"")
}

/// Succeeds if the command parses with some combination of sample values in place of its placeholders.
fn parse_template(
    program: &mut clap::Command,
    template: &str,
    must_be_complete: bool,
) -> Result<(), clap::Error> {
    const SAMPLES: [&str; 7] = ["1", "check", "1h", "a=a", "administrator", "json", "127.0.0.1:1"];
    if let Some(Range { start, end }) = first_placeholder(template) {
        let before = &template[..start];
        let after = &template[end..];
        // A format argument may also be an optional part of the command.
        let empty = template[start..].starts_with('{').then_some("");
        let mut errors = Vec::new();
        for sample in SAMPLES.into_iter().chain(empty) {
            match parse_template(program, &format!("{before}{sample}{after}"), must_be_complete) {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(error),
            }
        }
        return Err(errors.swap_remove(0));
    }
    let command = template.trim_end_matches('\\').replace("...", "").replace(['[', ']'], "");
    let words =
        shlex::split(&command).unwrap_or_else(|| panic!("unbalanced quotes in `{command}`"));
    let words = words.iter().take_while(|word| !word.starts_with(['|', '<', '>', '&', ';']));
    if program.get_name() == "eccfg"
        && ecconfigd_eccfg::help_topic(&Vec::from_iter(words.clone().map(Into::into))).is_some()
    {
        return Ok(());
    }
    let Err(error) = program.try_get_matches_from_mut(words) else { return Ok(()) };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Ok(()),
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            if !must_be_complete =>
        {
            Ok(())
        }
        // An option that is mentioned without its value.
        ErrorKind::InvalidValue
            if !must_be_complete && error.to_string().contains("none was supplied") =>
        {
            Ok(())
        }
        _ => Err(error),
    }
}

/// The first `{argument}`, `$variable`, `@FIELD@` or upper-case word in a command.
fn first_placeholder(command: &str) -> Option<Range<usize>> {
    let starts_placeholder = |&(index, c): &(usize, char)| {
        let is_word_start = !command[..index].ends_with(|c: char| c.is_alphanumeric() || c == '-');
        "{$@".contains(c) || c.is_ascii_uppercase() && is_word_start
    };
    let (start, first) = command.char_indices().find(starts_placeholder)?;
    let rest = &command[start + 1..];
    let length = if first == '{' || rest.starts_with('{') {
        rest.find('}')? + 1
    } else {
        rest.find(|c: char| !c.is_alphanumeric() && !"_@".contains(c)).unwrap_or(rest.len())
    };
    Some(start..start + 1 + length)
}

#[test]
fn every_eccfg_command_in_the_documentation_exists() {
    let mut named = BTreeSet::new();
    for file in sources(Path::new("docs")).into_iter().chain([PathBuf::from("README.md")]) {
        let text = fs::read_to_string(&file).unwrap_or_default().replace("\\-", "-");
        let code: Vec<&str> = if file.extension().is_some_and(|extension| extension == "md") {
            text.split('`').skip(1).step_by(2).collect()
        } else {
            vec![&text]
        };
        named.extend(code.into_iter().flat_map(str::lines).filter_map(eccfg_command));
    }
    assert!(named.contains("pull") && named.len() > 15, "{named:?}");
    for command in named {
        let words = command.split(' ').chain(["--help"]);
        let output = Command::new(env!("CARGO_BIN_EXE_eccfg")).args(words).output().unwrap();
        assert!(
            output.status.success(),
            "the documentation names `eccfg {command}`, which does not exist"
        );
    }
}

/// The command that a line of code or of a manual page invokes, without its options and arguments.
fn eccfg_command(line: &str) -> Option<String> {
    let prefixes = ["$ ", "sudo ", ".B ", ".BR ", ".BI ", "\""];
    let line =
        prefixes.iter().fold(line.trim_start(), |line, prefix| line.trim_start_matches(*prefix));
    let mut words =
        line.strip_prefix("eccfg ")?.split([' ', '"', '\'', ')', ',', ';', '|']).peekable();
    while let Some(option) = words.next_if(|word| word.starts_with('-')) {
        // Only these global options are written with a separate value.
        words.next_if(|_| ["-u", "--username", "--wc", "--root"].contains(&option));
    }
    let is_command = |word: &&str| {
        word.starts_with(|c: char| c.is_ascii_lowercase()) && word.chars().all(is_action_char)
    };
    match words.next().filter(is_command)? {
        "subcluster" => Some(format!("subcluster {}", words.next().filter(is_command)?)),
        command => Some(command.to_owned()),
    }
}

#[test]
fn documents_named_in_manual_pages_and_catalog_exist() {
    let texts = [
        CATALOG.to_owned(),
        unescaped(&manual_page("ecconfigd")),
        unescaped(&manual_page("eccfg")),
    ];
    let texts = texts.concat();
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
    let words = texts.split(|c| !is_name_char(c));
    let named: BTreeSet<&str> = words.filter(|word| word.ends_with(".md")).collect();
    assert!(named.contains("cluster.md") && named.contains("limits.md"), "{named:?}");
    for name in named {
        assert!(Path::new("docs").join(name).exists(), "{name}");
    }
}

fn manual_page(name: &str) -> String {
    let (command, handwritten) =
        commands::all().into_iter().find(|(command, _)| command.get_name() == name).unwrap();
    String::from_utf8(page::page(command, handwritten).unwrap()).unwrap()
}

fn unescaped(page: &str) -> String {
    page.replace("\\-", "-").replace("\\fB", "").replace("\\fR", "")
}

fn help(program: &str, words: &str) -> String {
    let output = Command::new(program).args(words.split(' ')).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// The long options that appear in a text.
fn options(text: &str) -> BTreeSet<String> {
    let is_option_char = |c: char| c.is_ascii_lowercase() || c == '-';
    let words = text.split(|c| !is_option_char(c));
    words.filter(|word| word.starts_with("--")).map(str::to_owned).collect()
}

/// The long options on a manual page, excluding those of other programs in its examples.
fn page_options(name: &str) -> BTreeSet<String> {
    let others = ["git ", "journalctl ", "systemctl ", "tar "];
    let page = unescaped(&manual_page(name));
    let lines = page.lines().filter(|line| !others.iter().any(|other| line.contains(other)));
    lines.flat_map(options).collect()
}

/// The nonzero exit codes on a manual page.
fn exit_codes(name: &str) -> BTreeSet<u8> {
    let page = manual_page(name);
    let section = page.split(".SH ").find(|section| section.starts_with("EXIT STATUS")).unwrap();
    let codes = section.lines().filter_map(|line| line.strip_prefix(".B "));
    let codes = codes.filter_map(|code| code.parse().ok());
    codes.filter(|&code| code != 0).collect()
}

/// Parses exit codes, and omits that for success as [`exit_codes`] does.
fn numbers<'a>(codes: impl Iterator<Item = &'a str>) -> BTreeSet<u8> {
    let codes = codes.map(|code| code.trim_end_matches([';', ',']).parse().unwrap());
    codes.filter(|&code| code != 0).collect()
}

/// The actions in a script's usage line.
fn actions<'a>(script: &'a str, start: &str) -> BTreeSet<&'a str> {
    let (_, rest) = script.split_once(start).unwrap();
    let word = rest.split(|c| !(is_action_char(c) || c == '|')).next().unwrap();
    word.split('|').collect()
}

fn is_action_char(c: char) -> bool {
    c.is_ascii_lowercase() || c == '-'
}

/// The first cell of each table row in docs/logging.md that begins with `start`.
fn first_cells(start: &str) -> Vec<&'static str> {
    let rows = LOGGING.lines().filter_map(|line| line.strip_prefix(start));
    rows.filter_map(|row| row.split('`').next()).collect()
}

fn sources(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

fn is_log_call(call: &str) -> bool {
    ["error!(", "warn!(", "info!(", "debug!(", "trace!("].iter().any(|name| call.starts_with(name))
}

/// The field names that precede the message in a log call.
fn fields(call: &str) -> Vec<String> {
    let arguments = call.split_once('(').unwrap().1;
    let before_message = arguments.split('"').next().unwrap();
    let words = before_message.split(',').map(|field| field.split('=').next().unwrap().trim());
    words
        .map(|word| word.trim_start_matches(['%', '?']).to_owned())
        .filter(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_lowercase() || c == '_'))
        .collect()
}
