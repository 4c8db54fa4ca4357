//! For many kinds of Subversion history, every imported revision matches `svn export`.

use crate::fixture::Svn;

/// Imports dumps from `svnadmin`, with and without deltas, and from `svnrdump`. Returns the report.
#[track_caller]
fn imports(script: &str) -> String {
    let svn = Svn::new("default", &format!("cd boot/default\n{script}"));
    let report = svn.run(
        "cd; import() { $ECCONFIGD --root root import-svn --verify $1 west; }
        import $REPO
        svnadmin dump -q --deltas $REPO | import - | grep 'nothing new'
        import $URL | grep 'nothing new'",
    );
    svn.assert_same_as(&svn.dir.path().join("root/var/ecconfigd/repo/west"));
    report
}

macro_rules! histories {
    ($($name:ident: $script:literal $(=> $expected:literal)*;)*) => {$(
        #[test]
        #[ignore = "needs Subversion"]
        fn $name() {
            let report = imports($script);
            assert!(["Verified: " $(, $expected)*].iter().all(|expected| report.contains(expected)), "{report}");
        }
    )*};
}

histories! {
    many_edits_of_one_file: "for n in $(seq 25); do sed -i \"$((n * 3))s/$/ x/\" a.conf; ci; done";
    renamed_files: "svn mv a.conf b.conf; ci; svn mv b.conf c.conf; echo more >>c.conf; ci";
    renamed_directories: "echo b >b; ci; cd ..; svn mv default n1; echo c >>n1/b; svn rm n1/a.conf; ci";
    files_that_are_deleted_and_added_again: "svn rm a.conf; ci; echo new >a.conf; ci";
    replaced_files: "echo b >b; ci; svn rm a.conf; svn cp b a.conf; ci; svn rm b; echo c >b; svn add b; ci";
    file_that_becomes_a_directory_and_back:
        "svn rm a.conf; svn mkdir a.conf; echo b >a.conf/b; ci; svn rm a.conf; ci; echo c >a.conf; ci";
    copies_of_old_revisions: "echo 2 >a.conf; ci; svn cp $URL/boot/default@1 old; svn cp $URL/boot/default/a.conf@1 b; ci";
    property_only_revisions:
        "svn ps owner x a.conf; svn ps other y a.conf; ci; svn pd other a.conf; ci; svn ps x y ../..; cd ../..; svn up; ci"
        => "owner is not kept";
    executable_files: "svn ps svn:executable x a.conf; ci; svn ps a b a.conf; ci; svn pd svn:executable a.conf; ci";
    symbolic_links: "ln -s a.conf l; printf 'link x' >no; ci; ln -sf /nowhere l; ci; svn rm l; echo x >l; svn add l; ci";
    huge_files: "head -c 20M /dev/zero >big; seq 400000 >long; ci; echo x >>big; sed -i 200000d long; ci";
    // Subversion detects binary files by an early zero byte, which random data may lack.
    binary_and_empty_files: r"printf '\0' >bin; head -c 9999 /dev/urandom >>bin; : >empty; ci; : >bin; echo >empty; ci" => "svn:mime-type";
    odd_names: r#"for n in 'a b' ' c' -d 'é漢' 'e: f' 'g"\h' '%2F' a.conf. a-; do echo "$n" >"./$n"; done; mkdir a; echo >a/a; ci"#;
    mixed_line_endings:
        r"printf 'a\r\nb\nc\r' >mixed; for s in native CRLF LF; do printf 'a\r\nb\r\n' >$s; svn add $s; svn ps svn:eol-style $s $s; done; ci"
        => "svn:eol-style";
    line_endings_that_are_stored_unconverted:
        r"printf 'a\r\nb\nc\r' >~/text; for s in native CRLF CR LF; do svnmucc -m Add put /dev/null $URL/boot/$s propset svn:eol-style $s $URL/boot/$s
        svnmucc -m Edit put ~/text $URL/boot/$s; done
        svn cp -m Copy $URL/boot/CRLF $URL/boot/copy; svnmucc -m Unset propdel svn:eol-style $URL/boot/CRLF";
    keywords: "echo '$Id$' >k; svn add k; svn ps svn:keywords Id k; ci; echo more >>k; ci" => "svn:keywords";
    externals_and_ignored_files: "svn ps svn:externals 'global https://example.com/g' .; svn ps svn:ignore '*.key' .; ci"
        => "svn:externals" => "boot/default (*.key)";
    empty_directories: "mkdir -p x/y z; ci; echo a >z/a; ci; svn rm z/a; ci" => "boot/default/x/y" => "boot/default/z";
    empty_revisions: "svnmucc -m Nothing propdel none $URL/boot; echo 2 >a.conf; ci ''";
    running_configurations: "cd ../..; mkdir -p running/n1; echo 1 >running/n1/r; ci; echo 2 >running/n1/r; echo >loose; ci"
        => "running -> refs/heads/running" => "outside any branch";
    branches_and_tags:
        "cd ../..; svn mkdir branches tags; for n in branches/try branches/boot tags/v1 'tags/a b' other; do svn cp boot \"$n\"; done; ci
        echo 2 >branches/try/b; ci; svn rm boot; svn mv branches/try boot; ci"
        => "branches/try -> refs/heads/try" => "refs/heads/svn/branches%2Fboot" => "refs/tags/v1" => "refs/tags/svn/tags%2Fa%20b";
    revisions_without_boot: "svn rm -m Gone $URL/boot; svn cp -m Back $URL/boot@1 $URL/boot";
    content_that_looks_like_a_dump: "svnadmin dump -q $REPO >dump; ci $'PROPS-END\\n\\nRevision-number: 9\\nÜ'";
    old_dates_and_no_author:
        "svnadmin delrevprop $REPO -r 1 svn:author; printf 2009-02-03T04:05:06.999999Z >~/date; svnadmin setrevprop $REPO -r 1 svn:date ~/date";
}
