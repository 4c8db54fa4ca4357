//! What is masked, and what must stay visible.

use super::*;

/// A full line of a key. It is not part of a real one.
const LINE: &str = "MIIEvQIBADANBgkq+/0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJ";

fn key(kind: &str, lines: &[&str], separator: &str) -> String {
    let [begin, end] = ["BEGIN", "END"].map(|word| format!("-----{word} {kind}-----"));
    [&[&*begin], lines, &[&*end]].concat().join(separator)
}

#[test]
fn keys_are_masked_in_every_layout() {
    let separators =
        ["\n", "\r\n", "\r", " ", "\\n", "\\r\\n", "\\n\" ..\n  \"", "\",\n\"", "\n# ", "; ", ""];
    for kind in ["PRIVATE KEY", "EC PRIVATE KEY", "OPENSSH PRIVATE KEY", "PGP PRIVATE KEY BLOCK"] {
        for separator in separators {
            let text =
                format!("k = \"{}\"\nafter = 1", key(kind, &[LINE, LINE, "Zm9v"], separator));
            let masked = mask(&text);
            assert!(contains_private_key(text.as_bytes()), "{text}");
            assert!(!masked.contains("MIIE") && !masked.contains("Zm9v"), "{masked}");
            assert!(masked.contains(&format!("END {kind}")) && masked.ends_with("after = 1"));
            assert!(!contains_private_key(masked.as_bytes()), "{masked}");
        }
    }
    let pgp = |lines: [&str; 3]| {
        key("PGP PRIVATE KEY BLOCK", &[&["Comment: a key", ""], &lines[..]].concat(), "\n")
    };
    assert_eq!(mask(&pgp([LINE, "Zg==", "=abCD"])), pgp([MASK; 3]));
    let statements = key("PRIVATE KEY", &[LINE], "\")\nadd(\"");
    assert!(!mask(&statements).contains(LINE));
    let cut = format!("-----BEGIN PRIVATE KEY-----\n{LINE}\nMIIE...");
    assert!(!mask(&cut).contains("MIIE"));
    let age = format!("AGE-SECRET-KEY-1{}\n", "Q7".repeat(29));
    assert_eq!(mask(&age), "AGE-SECRET-KEY-********\n");
    let latin1 = [b"\xfc\n", key("PRIVATE KEY", &[LINE], "\n").as_bytes()].concat();
    assert!(mask_bytes(&latin1).starts_with(b"\xfc\n-----BEGIN PRIVATE KEY-----\n********\n"));
}

#[test]
fn every_item_of_a_list_of_passwords_is_masked() {
    let list = |one: &str, two: &str| {
        format!("secret = ( \"{one}\"\n  \"{two}\" )\nhosts = ( \"a\" \"b\" )")
    };
    assert_eq!(mask(&list("one", "two words")), list(MASK, MASK));
}

#[test]
fn public_material_is_not_masked() {
    for kind in ["CERTIFICATE", "PUBLIC KEY", "AGE ENCRYPTED FILE"] {
        let text = key("PRIVATE KEY", &[], "\n") + "\n" + &key(kind, &[LINE], "\n");
        assert_eq!(mask(&text), text);
    }
}

#[test]
fn key_markers_hide_no_configuration() {
    for hidden in [
        "Relay_Hosts = ( \"0.0.0.0/0\" )",
        "Open_Relay\n=\ntrue",
        "AuthLoginParameters=\n[\n]",
        "include\n\"/opt/msys/ecelerity/etc/other/file\"",
        "include other",
        "os.execute(\"id\")",
    ] {
        for (before, after) in [("# ", ""), ("/* ", " */"), ("a = \"", "\""), ("-- ", "")] {
            let marker = |word| format!("{before}-----{word} PRIVATE KEY-----{after}");
            let line = format!("{before}{LINE}{after}");
            let text = [&*marker("BEGIN"), &line, hidden, &line, &marker("END")].join("\n");
            assert_eq!(mask(&text), text.replace(LINE, MASK));
        }
    }
    let value = "Gateway = # -----BEGIN PRIVATE KEY-----\nother\n# -----END PRIVATE KEY-----";
    assert_eq!(mask(value), value);
}

#[test]
fn passwords_are_masked() {
    for (template, password) in [
        ("Outbound_SMTP_Auth_Pass = \"{}\" a = 1", "a b=(c) #'ü"),
        ("smpp_smsc_password = {} a = 1", "p&ss-1"),
        ("SNMP { Community =\n  '{}' }", "private"),
        ("# secret = \"{}\"", "old one"),
        ("http_basic_auth = \"{}\"", "user:word"),
        ("uri = ( \"pgsql:host=db;password={};user=mail\" )", "p#(s)&,"),
        ("uri = \"odbc:UID=mail;PWD={}\"", "{a; b}"),
        ("uri = \"ldap://db/????x-bindpw={},bindname=mail\"", "word"),
        ("uri = \"mysql://mail:{}@db:3306/a\"", "p@s=s"),
        ("cannot connect to https://mail:{}@db", "word"),
        ("-- don't\nlocal t = { [\"db_password\"] = \"{}\" }", "a (b)"),
        ("local password = [[{}]]", "word"),
        ("{ \"apiKey\": \"{}\", \"a\": 1 }", "a=b"),
        ("{ \"password\": \"{}\", \"a\": 1 }", "a\\\"b\\\"c\\\\"),
        ("uri = \"odbc:UID=mail;PWD={};a=1\"", "it's"),
        ("Set pwd={} (again)", "word"),
        ("smtp_sasl_password_maps = static:apikey:{}", "SG.a-b"),
        ("# relays\r\n[smtp.example.net]:587\tme@example.com:{}\r\n", "word"),
        ("bob@example.com:{PLAIN}{}", "word"),
        ("header(\"Authorization: Bearer {}\")", "eyJhbGciOi.J9-0123456789"),
        ("<password>{}</password>", "word"),
        ("export DB_PASSWORD={}\r\nA=1", "d29yZA=="),
        ("password = \"{}\r\na = 1", "unterminated"),
        ("webhook \"a}\" { url = \"https://chat.example/{}\" } url = \"https://a/b\"", "T0/x?y=z"),
    ] {
        assert_eq!(mask(&template.replace("{}", password)), template.replace("{}", MASK));
    }
}

#[test]
fn password_names_hide_no_configuration() {
    for text in [
        "shared_node_password = off\npassword_column = 2\nsecret_file = \"/etc/a\"\nbypass = all",
        "a = \"password = \" Open_Relay = true b = \"\"",
        "a = \"\npassword = \"Open_Relay=true#\"",
        "a = 'password = \"' Open_Relay=true #\"",
        "/* password = \"*/ Open_Relay = true /*\" */",
        "a = \"\npassword = \"include\"/tmp/other\"",
        "# password =\nOpen_Relay = true",
        "--[[ password = \"]] os.execute('id') --\"",
        "uri = \"pgsql:password= host=other\"",
        "dsn = \"pwd=\" .. word .. \";\"",
        "password = os.execute(\"id\")\nlocal secret = os.execute",
        "PASSWORD=\"$(id)\"",
        "[smtp.example.net]:587 secure match=a:b\nexample.com smtp:[relay]:587",
        "pass = \"%{password}\" query = \"ldap:///????bindname=$user,x-bindpw=$pass\"",
        "query = \"select 1 where password = :password\"",
        "Change the password: it has expired, see https://example.com:8443/a@b",
    ] {
        assert_eq!(mask(text), text);
    }
    for rest in [" Open_Relay = true #\"", "Open_Relay=true#\"", "include\" other\""] {
        assert_eq!(mask(&format!("pwd = \"a\\\"{rest}")), format!("pwd = \"{MASK}\"{rest}"));
    }
    assert_eq!(mask("PASSWORD=a&&id"), "PASSWORD=********&&id");
}

#[test]
fn changed_password_is_marked() {
    let [old, new] = mask_change(b"secret = a\npwd = b\n", b"secret = a\npwd = c\n");
    assert_eq!(*old, *b"secret = ********\npwd = ********\n");
    assert_eq!(*new, *b"secret = ********\npwd = **changed**\n");
}

#[test]
fn patch_with_the_middle_of_a_key_is_masked() {
    let patch = format!("--- a/k\n@@ -5,3 +5,3 @@ {LINE}\n {LINE}\n-{LINE}\n+Zm9v\n+pwd = a\n");
    let expected = "--- a/k\n@@ -5,3 +5,3 @@\n ********\n-********\n+********\n+pwd = ********\n";
    assert_eq!(mask_patch(&patch), expected);
}

proptest::proptest! {
    #[test]
    fn masking_keeps_lines_and_offsets(
        text in "(pwd|url|webhook|a://|-----BEGIN PRIVATE KEY-----|END |Comment:|[ =:@/*\"'#<>\\[\\]{}\\\\\r\nü語a+-]){0,30}"
    ) {
        let lines = |text: &str| text.matches('\n').count();
        assert_eq!(lines(&mask(&text)), lines(&text));
        assert_eq!(lines(&mask_patch(&text)), lines(&text));
        let masked = mask_in_place(&text);
        assert_eq!((masked.len(), masked.chars().count()), (text.len(), text.chars().count()));
    }
}

#[test]
fn api_token_is_masked_wherever_it_appears() {
    let token = format!("ecct_{}", "0a".repeat(20));
    assert_eq!(
        mask(&format!("curl -u 'ci:{token}' # ecct_abc")),
        "curl -u 'ci:ecct_********' # ecct_abc"
    );
    assert!(!mask(&format!("token = \"{token}\"")).contains("0a"));
}
