//! Tells the mail server's files from the `.conf` files of other programs by their content.

use ecconfigd_evaluate::options::{OptionScope, OptionSpec, ValueType, specs};
use ecconfigd_momentum::config::{Code, Diagnostic, Kind, Token};

/// Whether a file with these syntax errors may be a valid file of another program.
pub(crate) fn may_be_foreign(text: &str, tokens: &[Token], errors: &[Diagnostic]) -> bool {
    // A file that lacks nothing but a closing bracket is otherwise in the mail server's syntax.
    if errors.iter().all(|error| error.code == Code::UnclosedBracket) {
        return false;
    }
    let tokens: Vec<Token> =
        tokens.iter().filter(|token| token.kind != Kind::Blank).copied().collect();
    let lines = || tokens.chunk_by(|_, next| !next.starts_line && next.kind != Kind::End);
    let statements = lines().filter(|line| !matches!(line[0].kind, Kind::Mark(_) | Kind::End));
    let characteristic = lines().filter(|line| is_characteristic(text, line)).count();
    // Other programs share a few names with the mail server, so a `[section]` of an INI file outweighs them.
    lines().any(is_section)
        || characteristic == 0
        || characteristic * MAX_RARITY < statements.count()
}

fn is_section(line: &[Token]) -> bool {
    let [first, .., last] = line else { return false };
    first.kind == Kind::Mark('[')
        && last.kind == Kind::Mark(']')
        && !line.iter().any(|token| token.kind == Kind::Mark('='))
}

/// At least one in this many lines of the mail server's files is characteristic. Fewer are a coincidence.
const MAX_RARITY: usize = 5;

/// Whether a line starts with a statement that only the mail server is likely to have.
fn is_characteristic(text: &str, line: &[Token]) -> bool {
    let [first, rest @ ..] = line else { return false };
    let name = first.text(text).trim_end_matches(':').to_ascii_lowercase();
    let known = specs(&name);
    let is_stanza = known.iter().any(|spec| {
        spec.value_type == ValueType::Stanza && spec.scopes.contains(&OptionScope::Global)
    });
    match rest {
        _ if name == "readonly_include" => true,
        // Other programs write `Include` or `include:`.
        [path] if first.text(text) == "include" => {
            path.kind == Kind::Quoted && path.text(text).ends_with(".conf")
        }
        [argument, more @ ..] if ["domain", "binding", "pathway"].contains(&&*name) => {
            more.iter().any(|token| token.kind == Kind::Mark('{'))
                || more.is_empty() && argument.kind == Kind::Quoted
        }
        _ if COMMON.contains(&&*name) => false,
        // Names such as `user`, `timeout` and `server` are common everywhere.
        _ => {
            name.contains('_') && (is_stanza || known.iter().any(OptionSpec::is_core))
                || DISTINCT.contains(&&*name)
        }
    }
}

/// Names with an underscore that other programs use too.
const COMMON: [&str; 12] = [
    "bind_address",
    "connect_timeout",
    "dir_mode",
    "file_mode",
    "idle_timeout",
    "listen_backlog",
    "max_message_size",
    "relay_domains",
    "tls_certificate",
    "tls_ciphers",
    "tls_key",
    "use_ssl",
];

/// Names without an underscore that other programs do not use.
const DISTINCT: [&str; 4] = ["opendkim", "scriptlet", "spoolbase", "threadpool"];
