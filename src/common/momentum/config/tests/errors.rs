//! Each syntax error is reported once, on the line that causes it.

use super::*;

fn found(text: &str) -> Vec<(Code, usize)> {
    let line = |found: &Diagnostic| Position::of(found.span.start, text).line;
    parse(text).diagnostics.iter().map(|found| (found.code, line(found))).collect()
}

#[track_caller]
fn assert_reported(code: Code, line: usize, text: &str) {
    assert_eq!(found(text), [(code, line)], "{text}");
}

#[test]
fn unclosed_bracket_is_reported_at_its_opening() {
    let at = |line, text| assert_reported(Code::UnclosedBracket, line, text);
    at(2, "A {\n  B 1 {\n    c = 1\n  B 2 {\n    c = 2\n  }\n}\nD = 1\n");
    at(1, "A {\n  B {\n    c = 1\n  }\n\nD {\n  c = 1\n}\n");
    at(2, "A {\n  B {\n}\nC = 1\n");
    at(1, "A {");
    at(1, "a = ( 1 2\nb = 3\nC {\n}\n");
    at(2, "A {\n  b = (\n    1\n    2\n  c = 3\n}\n");
    at(2, "A {\n  b = [\n    c = 1\n  D 5 {}\n}\n");
    at(2, "A {\n  b = [\n    c = 1\n  d = 2\n}\n");
}

#[test]
fn missing_opening_bracket_is_reported_before_the_contents() {
    let at = |line, text| assert_reported(Code::MissingOpeningBrace, line, text);
    at(2, "a = 1\nB \"c\"\n  d = 1\n}\n");
    at(2, "A {\n  B \"c\"\n    d = 1\n  }\n}\ne = 1\n");
    at(1, "A\n  b = 1\n}\n");
    at(1, "A }\nb = 1\n");
    assert_reported(Code::UnopenedBracket, 1, "a = \"b\" \"c\" )\nd = 1\n");
    assert_reported(Code::UnopenedBracket, 1, "a =\n  b = 1\n  c = 2\n]\n");
}

#[test]
fn extra_closing_bracket_is_located_by_indentation() {
    let at = |line, text| assert_reported(Code::UnopenedBracket, line, text);
    at(3, "A {\n}\n}\n");
    at(5, "A {\n  B {\n    c = 1\n  }\n  }\n  d = 1\n}\n");
    at(1, "a = 1 )\n");
}

#[test]
fn mismatched_bracket_is_reported() {
    let at = |line, text| assert_reported(Code::WrongBracket, line, text);
    at(1, "a = ( 1 ]\n");
    at(3, "A {\n  b = 1\n)\nc = 1\n");
    at(4, "A {\n  b = [\n    c = 1\n  }\n}\n");
    at(1, "a = (\n  b = 1\n  c = 2\n)\n");
    at(1, "a = [ 1 2 ]\n");
    at(1, "a = [ \"b\" \"c\" \"d\" ]\n");
    at(1, "a = { 1 2 }\nb = 1\n");
}

#[test]
fn missing_quotation_mark_is_reported_on_its_line() {
    let at = |line, text| assert_reported(Code::UnclosedQuote, line, text);
    at(2, "A {\n  b = \"1\n  c = \"2\"\n  D \"e\" {\n    f = 1\n  }\n}\n");
    at(1, "A \"b {\n  c = 1\n}\n");
    at(2, "a = (\n  \"b\n  \"c\"\n)\nd = \"e\"\n");
    at(1, "a = 'b\nc = 1\n");
    let within = |line, text| assert_reported(Code::QuoteInWord, line, text);
    within(2, "A {\n  b = admin's_office\n  c = 1\n}\n");
    within(1, "a = b\"\nc = 1\n");
    within(1, "a = ( \"b \"c\" )\nd = \"e\"\n");
}

#[test]
fn help_shows_an_unquoted_value_in_quotes() {
    for value in ["4.3 is out", "%{user}@%{domain}", "ldap://x?a=b", "f(x)", "a=b\""] {
        let text = format!("A {{\n  b = {value}\n  c = 1\n}}\n");
        let diagnostics = parse(&text).diagnostics;
        let help = diagnostics[0].help.as_deref().unwrap_or_default();
        assert_eq!(help, format!("quote the value: \"{}\"", value.trim_end_matches('"')));
        assert_reported(Code::UnquotedValue, 2, &text);
    }
}

#[test]
fn help_suggests_the_likely_intent() {
    for (text, expected) in [
        ("inlcude \"a.conf\"\nb = 1\n", "did you mean `include \"a.conf\"`?"),
        (
            "a = 10.0.0.1 10.0.0.2\nb = 1\n",
            "enclose a list in parentheses: `( 10.0.0.1 10.0.0.2 )`",
        ),
    ] {
        assert_eq!(parse(text).diagnostics[0].help.as_deref(), Some(expected));
    }
}

#[test]
fn syntax_from_other_languages_is_recognized() {
    for (code, line, text) in [
        (Code::Comma, 1, "a = ( \"b\", c )\n"),
        (Code::Comma, 1, "a = ( , \"b\" )\n"),
        (Code::Comma, 1, "a = ( b, c )\n"),
        (Code::Semicolon, 1, "a = 1;\nb = 2\n"),
        (Code::Semicolon, 1, "a = \"1\";\nb = 2\n"),
        (Code::Semicolon, 3, "A {\n  b = 1\n};\n"),
        (Code::ForeignComment, 1, "// a word\na = 1\n"),
        (Code::ForeignComment, 1, "a = 1 // a word = 2\nb = 1\n"),
        (Code::ForeignComment, 1, ";a = 1\nb = 1\n"),
        (Code::ColonForEquals, 1, "a: 1\nb = 1\n"),
        (Code::ColonForEquals, 1, "a : b\nb = 1\n"),
        (Code::ColonForEquals, 1, "a := 1\nb = 1\n"),
        (Code::ColonForEquals, 1, "a:1\nb = 1\n"),
        (Code::UnexpectedText, 1, "a == 1\nb = 1\n"),
        (Code::UnexpectedText, 1, "a => 1\nb = 1\n"),
        (Code::UnexpectedText, 1, "a b = 1\nb = 1\n"),
        (Code::UnexpectedText, 1, "a = ( 1 \\\n 2 )\n"),
        (Code::QuotedName, 1, "\"a\" = 1\nb = 1\n"),
        (Code::EqualsBeforeArgument, 1, "A = \"b\" {\n}\n"),
        (Code::EqualsBeforeArgument, 1, "include = \"b\"\n"),
    ] {
        assert_reported(code, line, text);
    }
}

#[test]
fn missing_part_of_a_statement_is_identified() {
    for (code, line, text) in [
        (Code::MissingEquals, 1, "a 1\nb = 1\n"),
        (Code::MissingEquals, 1, "a ( 1 2 )\nb = 1\n"),
        (Code::MissingEquals, 3, "a = [\n  b = 1\n  c 2\n  d = 3\n]\n"),
        (Code::MissingEquals, 2, "a = [\n  \"0\" \"2\"\n]\n"),
        (Code::MissingValue, 1, "a =\nb = 1\n"),
        (Code::MissingValue, 2, "A {\n  b =\n}\n"),
        (Code::MissingValue, 1, "a =\nB \"c\" {\n}\n"),
        (Code::MissingValue, 2, "a = [\n  b =\n  c = 1\n]\n"),
        (Code::MissingPath, 1, "include\na = 1\n"),
        (Code::MissingPath, 1, "include \"\"\na = 1\n"),
        (Code::IncompleteStatement, 1, "a\nb = 1\n"),
        (Code::UnexpectedText, 2, "a = 1\n= 2\nb = 1\n"),
        (Code::UnexpectedText, 1, "a = ( 1 ) oops\nb = 1\n"),
        (Code::UnclosedComment, 2, "a = 1\n/* b\nc = 1\n"),
    ] {
        assert_reported(code, line, text);
    }
}

#[test]
fn lookalike_characters_are_reported() {
    assert_reported(Code::TypographicQuote, 1, "a = “b c”\nd = 1\n");
    assert_reported(Code::TypographicQuote, 2, "a = 1\nd = b”\n");
    assert_reported(Code::InvisibleCharacter, 2, "A {\n\u{a0}\u{a0}b\u{a0}= 1\n}\n");
    assert_reported(Code::ByteOrderMark, 1, "\u{feff}a = 1\n");
    assert_eq!(found("a = \"b\u{a0}c “d”\" # \u{a0}\n"), []);
}

#[test]
fn merge_conflict_is_reported_once() {
    let text = "a = 1\n<<<<<<< mine\nb = 1\n=======\nb = 2\n>>>>>>> theirs\nc = 1\n";
    assert_reported(Code::ConflictMarker, 2, text);
    assert_reported(Code::ConflictMarker, 2, "a = 1\n>>>>>>> theirs\nb = 1\n");
}

#[test]
fn all_errors_in_a_file_are_reported_in_one_run() {
    let text = "a = 1;\nB {\n  c 2\n  d = e f\n}\nG =\nh = “i”\n";
    let codes = [Code::Semicolon, Code::MissingEquals, Code::UnquotedValue, Code::MissingValue];
    let expected = codes.into_iter().zip([1, 3, 4, 6]).chain([(Code::TypographicQuote, 7)]);
    assert_eq!(found(text), expected.collect::<Vec<_>>());
}
