//! How files become a tree.

mod files;
mod shared;

pub use self::files::TestSources;
use super::*;
use crate::options::OptionScope;

const MAIN: &str = "default/ecelerity.conf";

fn node(configuration: &Configuration, name: &str) -> NodeId {
    configuration.nodes().find(name).expect("the node exists")
}

fn names(files: &TestSources) -> Vec<String> {
    let site = files.site();
    let nodes = site.mail_server.nodes();
    nodes.all().iter().map(|node| nodes[node].name.clone()).collect()
}

fn reads<'c>(configuration: &'c Configuration, name: &str) -> Vec<&'c str> {
    configuration.reads(node(configuration, name)).map(|read| read.path).collect()
}

fn gaps(configuration: &Configuration) -> Vec<String> {
    let line = |gap: Gap<'_>| {
        format!("{gap} [{}] {}", gap.stanza, configuration.nodes().describe(gap.nodes))
    };
    configuration.gaps().map(line).collect()
}

fn known(names: &[&str]) -> Vec<NodeProfile> {
    names.iter().map(|name| NodeProfile::new(name, None, None)).collect()
}

#[test]
fn last_setting_wins_on_each_node() {
    let files = TestSources::new(&[
        (MAIN, "a = 1\ninclude \"site.conf\"\ninclude \"node.conf\"\nb = 1"),
        ("default/site.conf", "c = 1"),
        ("mta1/site.conf", "c = 2"),
        ("mta1/node.conf", "b = 2\nA = 2"),
        ("mta2/node.conf", "# empty"),
    ]);
    let site = files.with_nodes(known(&["mta1", "mta2", "mta3", "mta4"])).site();
    let it = &site.mail_server;
    let winners = |name| {
        let winners = it.root().option(name).unwrap().winners().into_iter();
        Vec::from_iter(
            winners.map(|(won, on)| format!("{} {}", won.location(), it.nodes().describe(&on))),
        )
    };
    assert_eq!(
        winners("a"),
        [format!("{MAIN}:1 mta2, mta3 and mta4"), "mta1/node.conf:2 mta1".into()]
    );
    assert_eq!(winners("b"), [format!("{MAIN}:4 all nodes")]);
    assert_eq!(winners("c"), ["default/site.conf:1 all nodes"]);
    let overridden = it.root().option("b").unwrap().overridden(node(it, "mta1"));
    assert_eq!(
        Vec::from_iter(overridden.iter().map(|setting| setting.location().file)),
        ["mta1/node.conf"]
    );
    assert_eq!(reads(it, "mta1"), [MAIN, "default/site.conf", "mta1/node.conf"]);
    assert_eq!(gaps(it), ["node.conf is not found [] mta3 and mta4"]);
    assert_eq!(it.groups().len(), 3);
    let [hidden] = &it.hidden_files()[..] else { panic!("expected one hidden file") };
    assert_eq!((hidden.path, hidden.by), ("mta1/site.conf", "default/site.conf"));
}

#[test]
fn stanzas_merge_by_name_and_argument() {
    let main = "include \"a.conf\" Binding b { } Domain \"A.test\" { x = 1 } Domain \"/\\D/\" { }\n\
                ESMTP_Listener { Listen \"*:25\" { include \"in.conf\" } }";
    let other = "binding B { } domain \"a.test\" { y = 1 } domain \"/\\d/\" { }\n\
                 esmtp_listener { listen \":25\" { } }";
    let site =
        TestSources::new(&[(MAIN, main), ("default/a.conf", other), ("default/in.conf", "z = 1")])
            .site();
    let root = site.mail_server.root();
    let arguments =
        Vec::from_iter(root.children().map(|child| child.argument().unwrap_or_default()));
    assert_eq!(arguments, ["B", "a.test", "/\\d/", "", "b", "/\\D/"]);
    assert_eq!(root.child("DOMAIN", Some("a.TEST")).unwrap().options().count(), 2);
    let listen = root.child("esmtp_listener", None).unwrap().child("listen", Some(":25")).unwrap();
    assert_eq!((listen.scope(), listen.openings().count()), (Some(OptionScope::Listen), 2));
    assert_eq!(listen.to_string(), "esmtp_listener > listen \":25\"");
    assert!(listen.option("z").is_some() && root.option("z").is_none());
}

#[test]
fn global_hides_the_main_file_unless_the_node_has_another_profile() {
    let files = TestSources::new(&[
        (MAIN, "a = 1"),
        ("global/ecelerity.conf", "a = 2"),
        ("peers/east/main.cfg", "include \"more\""),
        ("default/more", "a = 3"),
        ("default/eccluster.conf", "a = 4"),
    ]);
    let path = "/opt/msys/ecelerity/etc/conf/peers/east/:default";
    let nodes = [known(&["mta1"]), vec![NodeProfile::new("mta2", Some(path), Some("main.cfg"))]];
    let site = files.with_nodes(nodes.concat()).site();
    let it = &site.mail_server;
    assert_eq!(reads(it, "mta1"), ["global/ecelerity.conf"]);
    assert_eq!(reads(it, "mta2"), ["peers/east/main.cfg", "default/more"]);
    assert_eq!(it.root().get("a", node(it, "mta2")).unwrap().normalized(), "3");
    assert_eq!(Vec::from_iter(it.hidden_files().iter().map(|file| file.path)), [MAIN]);
    assert!(site.is_read("default/eccluster.conf") && !site.is_read(MAIN));
}

#[test]
fn directory_is_read_in_order_and_local_changes_last() {
    let site = TestSources::new(&[
        (MAIN, "Local_Changes_File = \"local\"\ninclude \"d\"\na = 1"),
        ("default/local", "a = 2"),
        ("default/d/b.conf.bak", "a = 3"),
        ("default/d/a.conf", "a = 4"),
        ("default/d/c.age", "?"),
        ("default/d/.hidden", "a = 5"),
        ("default/d/old/a.conf", "a = 6"),
    ])
    .site();
    let it = &site.mail_server;
    let expected =
        [MAIN, "default/d/a.conf", "default/d/b.conf.bak", "default/d/c", "default/local"];
    assert_eq!(reads(it, ""), expected);
    let winner = it.root().get("a", node(it, "")).unwrap();
    assert_eq!(winner.value().text(), Some("2"));
    assert_eq!(gaps(it), ["default/d/c is a secret [] all nodes"]);
    assert!(!it.gaps().any(|gap| gap.follows(winner, node(it, ""))));
    assert!(site.is_read("default/d/c.age"));
}

#[test]
fn gap_affects_only_its_stanza() {
    let main = "a { include \"/etc/a\" b { } } c { include \"bad.conf\" } d { include \"ecelerity.conf\" } e { }";
    let site = TestSources::new(&[(MAIN, main), ("default/bad.conf", "a = (")]).site();
    let it = &site.mail_server;
    let expected = [
        "/etc/a is outside the repository [a] all nodes",
        "default/bad.conf has syntax errors [c] all nodes",
        "default/ecelerity.conf includes itself [d] all nodes",
    ];
    assert_eq!(gaps(it), expected);
    let complete = it.stanzas().filter(|stanza| stanza.incomplete().is_empty());
    assert_eq!(Vec::from_iter(complete.map(MergedStanza::name)), ["", "e"]);
}

#[test]
fn only_directories_with_files_that_nodes_look_for_are_assumed_to_be_nodes() {
    let files = TestSources::new(&[
        (MAIN, "include \"../shared/a.conf\""),
        ("shared/a.conf", "include \"b.conf\""),
        ("shared/b.conf", "a = 1"),
        ("lua/policy.lua", "-- empty"),
        ("manager/eccluster.conf", "a = 1"),
        ("mta1/node.conf", "a = 1"),
    ]);
    assert_eq!(names(&files), [""]);
    assert_eq!(names(&files.clone().with(&[("mta2/ecelerity.conf", "a = 1")])), ["", "mta2"]);
    assert_eq!(
        names(&files.clone().with(&[("mta2/ecelerity.conf", "a = 1"), (MAIN, "")])),
        ["mta2"]
    );
    let local = files.clone().with(&[(MAIN, "include \"node.conf\"")]);
    assert_eq!(names(&local), ["mta1"]);
    assert_eq!(names(&local.with_nodes(known(&["mta9"]))), ["mta1", "mta9"]);
    let site = files.with(&[(MAIN, "")]).site();
    assert_eq!(gaps(&site.mail_server), ["ecelerity.conf is not found [] all nodes"]);
}

#[test]
fn other_files_are_found_along_the_search_path() {
    let files =
        TestSources::new(&[(MAIN, "a = 1"), ("mta1/a.lua", "--"), ("global/k/a.key.age", "?")]);
    let site = files.clone().with_nodes(known(&["mta1", "mta2"])).site();
    let it = &site.mail_server;
    let found = |path| {
        Vec::from_iter(it.lookup_all(it.nodes().all(), path).into_iter().map(|(found, _)| found))
    };
    assert_eq!(found("a.lua"), [FileLookup::File("mta1/a.lua"), FileLookup::Missing]);
    assert_eq!(
        found("/opt/msys/ecelerity/etc/conf/global/k/a.key"),
        [FileLookup::File("global/k/a.key")]
    );
    assert_eq!(found("k"), [FileLookup::Directory("global/k".into())]);
    assert_eq!(
        [found("/etc/a.key"), found("k/%{d}.key")].concat(),
        [const { FileLookup::Unknown }; 2]
    );
    let site = files.site();
    let it = &site.mail_server;
    assert_eq!(it.lookup(node(it, ""), "a.lua"), FileLookup::Possible("mta1/a.lua"));
}

#[test]
fn values_are_compared_by_meaning_and_masked() {
    let forms = |text: &str| {
        let site = TestSources::new(&[(MAIN, text)]).site();
        let setting = site.mail_server.options().next().unwrap().winners()[0].0;
        (setting.normalized(), setting.masked())
    };
    for (one, other, is_same) in [
        ("Local_Changes_Only = 1", "local_changes_only = \"On\"", true),
        ("Max_Retries = 1", "Max_Retries = true", false),
        ("Outbound_Throttle_Messages = 20", "Outbound_Throttle_Messages = \"20/1\"", true),
        ("a = [ b = c d = ( 1 ) ]", "a = [ d = ( \"1\" ) b = \"c\" ]", true),
        ("a = ( b c )", "a = ( c b )", false),
    ] {
        assert_eq!(forms(one).0 == forms(other).0, is_same, "{one}");
    }
    assert_eq!(forms("a = [ b = ( c 1 ) ]").1, "[ b = ( \"c\" 1 ) ]");
    assert_eq!(forms("password = word").1, "\"********\"");
}

fn site_of(files: &[(String, String)]) -> TestSources {
    TestSources::new(&Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text))))
}

#[test]
fn include_bombs_end_in_a_gap() {
    for statement in
        ["include \"NEXT\" include \"NEXT\"", "a { include \"NEXT\" } b { include \"NEXT\" }"]
    {
        let file = |n| {
            (format!("default/{n}.conf"), statement.replace("NEXT", &format!("{}.conf", n + 1)))
        };
        let files = site_of(&Vec::from_iter((0..30).map(file)));
        let site =
            files.with(&[(MAIN, "include \"0.conf\" z = 1"), ("default/30.conf", "#")]).site();
        assert!(site.mail_server.gaps().any(|gap| gap.cause == GapCause::Limit));
        assert!(site.mail_server.root().option("z").is_some());
    }
}

#[test]
fn large_site_is_complete() {
    let options = String::from_iter((0..9).map(|n| format!("option{n} = {n}\n")));
    let shared =
        (0..2000).map(|n| (format!("default/d/{n}.conf"), format!("Binding b{n} {{ {options} }}")));
    let listed = String::from_iter((0..2000).map(|n| format!("include \"d/{n}.conf\"\n")));
    let shared = Vec::from_iter(shared.chain([(MAIN.into(), listed + "include \"node.conf\"")]));
    for (name, text) in [("node.conf", "a = 1"), ("ecelerity.conf", "include \"d\" a = 1")] {
        let own = (0..200).map(|n| (format!("mta{n}/{name}"), text.to_owned()));
        let site = site_of(&Vec::from_iter(shared.iter().cloned().chain(own))).site();
        let it = &site.mail_server;
        assert_eq!(it.root().option("a").unwrap().winners().len(), 200);
        assert!(it.gaps().all(|gap| gap.cause == GapCause::Missing));
    }
}

#[test]
fn stanza_that_is_read_twice_keeps_its_first_position_and_its_last_value() {
    let main = "include \"a\" second { } first { x = 2 } include \"a\"";
    let site = TestSources::new(&[(MAIN, main), ("default/a", "first { x = 1 } only { }")]).site();
    let root = site.mail_server.root();
    let node = node(&site.mail_server, "");
    let [first, only, second] =
        ["first", "only", "second"].map(|name| root.child(name, None).unwrap());
    assert!(only.position(node) < second.position(node));
    assert_eq!(first.get("x", node).unwrap().normalized(), "1");
    assert_eq!(reads(&site.mail_server, ""), [MAIN, "default/a", "default/a"]);
}

#[test]
fn long_value_that_is_included_many_times_ends_in_a_gap() {
    let main = String::from_iter((0..1100).map(|n| format!("s {n} {{ include \"long\" }}\n")));
    let long = format!("a = \"{}\"", "x".repeat(64 << 10));
    let site = TestSources::new(&[(MAIN, &main), ("default/long", &long)]).site();
    assert!(site.mail_server.gaps().any(|gap| gap.cause == GapCause::Limit));
}

#[test]
fn statements_count_in_each_stanza_that_includes_them() {
    let main = String::from_iter((0..160).map(|n| format!("s {n} {{ include \"many\" }}\n")));
    let site = TestSources::new(&[(MAIN, &main), ("default/many", &"a = 1\n".repeat(1000))]).site();
    assert!(site.mail_server.gaps().any(|gap| gap.cause == GapCause::Limit));
}
