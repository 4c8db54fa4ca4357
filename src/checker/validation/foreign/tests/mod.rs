//! Problems in scripts and data files.

use crate::tests::TestFiles;

fn diagnostics(path: &str, text: &str) -> Vec<String> {
    TestFiles::new(&[(path, text)]).diagnostics()
}

#[test]
fn syntax_errors_in_scripts_and_data_have_a_position() {
    for (path, text, location) in [
        ("a.lua", "local a = 1\nif a then\n  print(a)\n", "invalid-lua a.lua, line "),
        ("a.lua", "local a = 'x\nprint(a)", "invalid-lua a.lua, line 1"),
        ("a.lua", "goto = = 1", "invalid-lua a.lua, line 1, column 6"),
        (
            "a.lua",
            "x = '`'\nx = a`b",
            "invalid-lua a.lua, line 2, column 6: invalid Lua: unexpected character `",
        ),
        ("a.json", "{\n  \"a\": 1,\n}", "invalid-json a.json, line 3, column 1"),
        ("a.xml", "<a>\n  <b>\n</a>", "invalid-xml a.xml, line 3, column 1"),
        (
            "cluster.boot",
            "cluster_name=a\nautoupdate=perhaps",
            "invalid-cluster-boot cluster.boot, line 2",
        ),
        ("environment", "TRY=5\nexport 5=6", "invalid-environment environment, line 2"),
    ] {
        let diagnostics = diagnostics(path, text);
        assert!(
            diagnostics.len() == 1 && diagnostics[0].starts_with(&format!("warning {location}")),
            "{diagnostics:?}"
        );
    }
}

#[test]
fn valid_files_have_no_diagnostics() {
    for (path, text) in [
        (
            "a.lua",
            "-- \"\nlocal t = { 'a', [1] = 2 }\nfor i, v in ipairs(t) do print(-#v .. [[x]]) end\nreturn t",
        ),
        ("a.json", "{ \"a\": [ 1, 2.5, null ] }\n"),
        ("a.xml", "<?xml version='1.0'?>\n<!DOCTYPE a SYSTEM 'a.dtd'>\n<a b='&c;'>&d;</a>"),
        ("cluster.boot", "cluster_name=default\n"),
        ("environment", "export A=5 B='6 7'\n"),
        ("dh.pem", "-----BEGIN DH PARAMETERS-----\nAA==\n-----END DH PARAMETERS-----\n"),
    ] {
        assert_eq!(diagnostics(path, text), [""; 0], "{path}");
    }
}

#[test]
fn additional_lua_operators_are_accepted() {
    let before = "#!/bin/lua\n-- it's\n--[==[ \" ]] ]==]\nlocal s = 'a\\'|\\n' .. [[ ' ]]\n";
    for expression in
        ["a != b", "!a", "a|b", "a & ~b", "a ^^ b", "a<<2", "a >> -2", "a \\ b", "a-~b ~= !!c"]
    {
        let text = format!("{before}return {expression}\n");
        assert_eq!(super::lua(&text), None, "{expression}");
    }
    for (statement, at) in [("x = a << 2 | b @", "@"), ("x = a && b", "&"), ("x = a ! b", "!")] {
        let text = format!("{before}{statement}\n");
        let start = super::lua(&text).expect(statement).span.start;
        assert!(text[start..].starts_with(at), "{statement}: {}", &text[start..]);
    }
}

#[test]
fn lua_string_continues_after_a_backslash_and_any_line_ending() {
    for ending in ["\n", "\r\n"] {
        assert_eq!(super::lua(&format!("x = 'a\\{ending}b' != y{ending}")), None);
    }
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    for text in [
        "(",
        "a=-",
        "a=not ",
        "a=a..",
        "a={",
        "f(function() ",
        "do ",
        "a=a+",
        "if a then ",
        "a=a^",
        "a=a[",
    ] {
        let deeply_nested = text.repeat(100_000);
        diagnostics("a.lua", &deeply_nested);
        diagnostics("a.lua", &text.repeat(190));
        diagnostics("a.lua", &format!("x={}", text.replace("a=", "").repeat(190)));
    }
    assert_eq!(diagnostics("a.json", &"[".repeat(100_000)).len(), 1);
    assert_eq!(diagnostics("a.xml", &"<a>".repeat(100_000)).len(), 1);
}
