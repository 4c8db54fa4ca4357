//! Parsing of valid files, and properties that hold for any input.

mod errors;

use proptest::prelude::*;

use super::*;

/// Parses a file that must be valid.
fn read(text: &str) -> Scope<'_> {
    let syntax = parse(text);
    assert_eq!(messages(&syntax, text), [""; 0], "{text}");
    syntax.scope
}

fn messages(syntax: &Syntax<'_>, text: &str) -> Vec<String> {
    let message = |found: &Diagnostic| format!("{}: {}", found.code, ParseError::new(found, text));
    syntax.diagnostics.iter().map(message).collect()
}

fn words(value: &Value<'_>) -> String {
    match value {
        Value::Text(word) => word.text.to_owned(),
        Value::List(values, _) => {
            format!("({})", values.iter().map(words).collect::<Vec<_>>().join("|"))
        }
        Value::Dictionary(entries, _) => {
            let entry = |entry: &OptionAssignment<'_>| {
                format!("{}={}", entry.name.text, words(&entry.value))
            };
            format!("[{}]", entries.iter().map(entry).collect::<Vec<_>>().join("|"))
        }
    }
}

#[test]
fn options_stanzas_and_includes_nest() {
    let text = concat!(
        "include \"common.conf\"\n",
        "Domain example.com {\n",
        "  Gateway = \"relay one\"  gateway = 'relay two'\n",
        "  Readonly_Include bar.d\n",
        "  Relay_Hosts = ( 10.0.0.1 \"::1\" )\n",
        "  code = [ \"0\" = \"250 ok\" more = () ]\n",
        "  map [ user = \"%{localpart}\" ]\n",
        "}\n",
    );
    let scope = read(text);
    let Statement::Include(include) = &scope.statements[0] else { panic!("{scope:?}") };
    assert_eq!((include.keyword.text, include.path.text), ("include", "common.conf"));

    let domain = scope.stanzas("DOMAIN").next().expect("the stanza");
    assert_eq!(domain.argument.map(|word| word.text), Some("example.com"));
    assert_eq!(domain.span.text(text), text[text.find("Domain").unwrap()..].trim_end());
    let values = |name| domain.body.options(name).map(|o| words(&o.value)).collect::<Vec<_>>();
    assert_eq!(values("GATEWAY"), ["relay one", "relay two"]);
    assert_eq!(values("relay_hosts"), ["(10.0.0.1|::1)"]);
    assert_eq!(values("code"), ["[0=250 ok|more=()]"]);
    assert_eq!(values("map"), ["[user=%{localpart}]"]);
}

#[test]
fn layout_does_not_affect_a_valid_file() {
    for text in [
        "a { b {\nc = 1 }\n}\nd\n=\n5",
        "Domain \"x\"\n{\n}\n  a = 1\nb = 2",
        "A {\n  B {\n c = 1\n }\n}",
        "query = \"SELECT a\n  FROM b WHERE c = d\"",
        "a = 1 b = ( 1 ) c = \"d\" E { } F \"g\" { }",
        "a=(b\"c d\")",
    ] {
        read(text);
    }
}

#[test]
fn forms_from_the_vendors_examples_are_accepted() {
    for (text, value, warnings) in [
        (r#"headerlist = ("from", "to","date")"#, "(from|to|date)", 0),
        (r#"a = ( "b" , 'c', )"#, "(b|c)", 1),
        (r#"a = "say \"b c\" twice""#, r#"say \"b c\" twice"#, 0),
        (r#"a = ( "b \"c\" d" 'e\'s' "f\\" )"#, r#"(b \"c\" d|e\'s|f\\)"#, 0),
    ] {
        let Statement::Option(option) = &read(text).statements[0] else { panic!("{text}") };
        assert_eq!((&*words(&option.value), parse(text).warnings.len()), (value, warnings));
    }
    for (text, argument, warnings) in [
        ("ESMTP_Listener = {\n  Listen \":25\" { }\n}", None, 0),
        ("A = { b = 1 }", None, 1),
        ("Replicate = \"c\" { b = 1 }", Some("c"), 1),
    ] {
        let Statement::Stanza(stanza) = &read(text).statements[0] else { panic!("{text}") };
        assert_eq!(
            (stanza.argument.map(|word| word.text), stanza.body.statements.len()),
            (argument, 1)
        );
        assert_eq!(parse(text).warnings.len(), warnings);
    }
}

#[test]
fn string_can_end_with_a_backslash() {
    let scope = read("a = \"b\\\"\nc = \"d\"\n");
    assert_eq!(scope.options("a").map(|option| words(&option.value)).collect::<Vec<_>>(), ["b\\"]);
    assert_eq!(scope.statements.len(), 2);
}

#[test]
fn strict_parsing_accepts_only_the_documented_grammar() {
    for text in [r#"a = ( "b", "c" )"#, "A = { b = 1 }", r#"a = "b \"c\" d""#] {
        assert!(!parse_strict(text).diagnostics.is_empty(), "{text}");
    }
}

#[test]
fn nesting_depth_is_limited() {
    let nested = |depth: usize| format!("{}{}", "a {\n".repeat(depth), "}".repeat(depth));
    read(&nested(MAX_DEPTH));
    let text = nested(MAX_DEPTH + 1);
    let found = parse(&text).diagnostics;
    assert_eq!(found[0].code, Code::TooDeep);
    assert_eq!(Position::of(found[0].span.start, &text).line, MAX_DEPTH + 1);
    for bracket in ["(", "[a=", "a{", "(\n", "[\na=", "a\n{\n"] {
        let deeply_nested = format!("a = ( {}", bracket.repeat(100_000));
        assert!(!parse(&deeply_nested).diagnostics.is_empty());
    }
}

#[test]
fn messages_truncate_long_text() {
    let text = format!("a = 'b' '{}' }}", "x\n".repeat(5000));
    for message in messages(&parse(&text), &text) {
        assert!(message.len() < 250 && !message.contains('\n'), "{message}");
    }
}

/// A generated syntax tree. It is printed with quotation marks wherever they are allowed.
#[derive(Clone, Debug)]
enum Generated {
    Text(String),
    List(Vec<Generated>),
    Dictionary(Vec<(String, Generated)>),
    Option(String, Box<Generated>),
    Stanza(String, Option<String>, Vec<Generated>),
    Include(String),
}

impl Generated {
    fn print(&self) -> String {
        let all = |written: &[Self]| written.iter().map(Self::print).collect::<String>();
        match self {
            Self::Text(text) => quote(text),
            Self::List(values) => format!("({})", all(values)),
            Self::Dictionary(entries) => {
                let entry =
                    |(name, value): &(String, Self)| format!("{}={}", quote(name), value.print());
                format!("[{}]", entries.iter().map(entry).collect::<String>())
            }
            Self::Option(name, value) => format!("{name} = {}\n", value.print()),
            Self::Stanza(name, argument, body) => {
                let argument = argument.as_deref().map(quote).unwrap_or_default();
                format!("{name} {argument} {{ # {{\n{}}}\n", all(body))
            }
            Self::Include(path) => format!("include/* \" */{}\n", quote(path)),
        }
    }
}

fn quote(text: &str) -> String {
    let mark = if text.contains('"') { '\'' } else { '"' };
    format!("{mark}{text}{mark}")
}

fn written_value(value: &Value<'_>) -> String {
    match value {
        Value::Text(word) => quote(word.text),
        Value::List(values, _) => {
            format!("({})", values.iter().map(written_value).collect::<String>())
        }
        Value::Dictionary(entries, _) => {
            let entry = |e: &OptionAssignment<'_>| {
                format!("{}={}", quote(e.name.text), written_value(&e.value))
            };
            format!("[{}]", entries.iter().map(entry).collect::<String>())
        }
    }
}

fn written(scope: &Scope<'_>) -> String {
    let statement = |statement: &Statement<'_>| match statement {
        Statement::Option(o) => format!("{} = {}\n", o.name.text, written_value(&o.value)),
        Statement::Stanza(stanza) => {
            let argument = stanza.argument.map(|word| quote(word.text)).unwrap_or_default();
            format!("{} {argument} {{ # {{\n{}}}\n", stanza.name.text, written(&stanza.body))
        }
        Statement::Include(include) => format!("include/* \" */{}\n", quote(include.path.text)),
    };
    scope.statements.iter().map(statement).collect()
}

fn any_name() -> impl Strategy<Value = String> {
    "[A-Za-z_][A-Za-z0-9_.-]{0,6}".prop_filter("no directive", |name| {
        !["include", "readonly_include", "rem"].contains(&&*name.to_ascii_lowercase())
    })
}

/// A string that needs no escapes. A final backslash could be read as one.
fn any_text() -> impl Strategy<Value = String> {
    prop_oneof!["[^\"]{0,12}", "[^']{0,12}"].prop_map(|text| text.trim_end_matches('\\').to_owned())
}

fn any_value() -> impl Strategy<Value = Generated> {
    any_text().prop_map(Generated::Text).prop_recursive(3, 12, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Generated::List),
            prop::collection::vec((any_text(), inner), 0..4).prop_map(Generated::Dictionary),
        ]
    })
}

fn any_statement() -> impl Strategy<Value = Generated> {
    let path = any_text().prop_filter("no empty path", |path| !path.is_empty());
    let leaf = prop_oneof![
        (any_name(), any_value())
            .prop_map(|(name, value)| Generated::Option(name, Box::new(value))),
        path.prop_map(Generated::Include),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let body = prop::collection::vec(inner, 0..4);
        (any_name(), prop::option::of(any_text()), body)
            .prop_map(|(name, argument, body)| Generated::Stanza(name, argument, body))
    })
}

/// Generates random token sequences, which find more bugs than random text because they are closer to valid files.
fn any_tokens() -> impl Strategy<Value = String> {
    let tokens = vec![
        "a",
        "include",
        "=",
        "{",
        "}",
        "[",
        "]",
        "(",
        ")",
        "\"",
        "'",
        "#",
        "\n",
        " ",
        "  ",
        "/",
        "/*",
        "*/",
        "\\",
        "ä",
        "“",
        "\u{a0}",
        ",",
        ";",
        ":",
        "a = b\n",
        "a {\n",
        "<<<<<<< a\n",
    ];
    prop::collection::vec(prop::sample::select(tokens), 0..60).prop_map(|tokens| tokens.concat())
}

proptest! {
    #[test]
    fn printed_tree_round_trips(statements in prop::collection::vec(any_statement(), 0..5)) {
        let printed: String = statements.iter().map(Generated::print).collect();
        let syntax = parse(&printed);
        prop_assert_eq!(messages(&syntax, &printed), [""; 0], "{}", printed);
        prop_assert_eq!(written(&syntax.scope), printed);
    }

    #[test]
    fn tokens_cover_the_file_and_error_spans_are_in_bounds(
        text in prop_oneof![any::<String>(), any_tokens()],
    ) {
        let syntax = parse(&text);
        let all: String = syntax.tokens.iter().map(|token| token.span.text(&text)).collect();
        prop_assert_eq!(&all, &text);
        for found in &syntax.diagnostics {
            prop_assert!(text.get(found.span.start..found.span.end).is_some(), "{:?}", found);
        }
    }

    #[test]
    fn invalid_utf8_is_reported(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let (text, found) = decode(&bytes);
        prop_assert_eq!(found.is_empty(), std::str::from_utf8(&bytes).is_ok());
        prop_assert!(found.iter().all(|found| text.get(found.span.start..found.span.end).is_some()));
    }
}
