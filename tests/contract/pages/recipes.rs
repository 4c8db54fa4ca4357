//! Types the commands of docs/recipes.md into a terminal, and checks what the nodes get.

use std::path::Path;

use crate::fixture::page::{Terminal, type_page};
use crate::fixture::{Server, scratch_dir};

const PAGE: &str = include_str!("../../../docs/recipes.md");

/// Two nodes, and a second administrator who has committed a DKIM key.
const SITE: &str = r#"```sh
mta() { ECCFG_RELOAD=true ECCFG_HEALTH=true ECCFG_PROBE=off env -C / eccfg --root ~/"$@"; }
mta mta1 bootstrap --username admin --node-name mta1 cm1
mta mta2 bootstrap --username admin --node-name mta2 cm1
eccfg account add --role administrator postmaster
openssl genrsa 2048 | eccfg secret add --from - default/dkim/example.com/s1.key
echo 'opendkim "signer" { selector = "s1"  key = "/opt/msys/ecelerity/etc/conf/default/dkim/%{d}/%{s}.key" }' >> default/ecelerity.conf
eccfg commit --username postmaster -m 'Sign mail'
```"#;

const PULL: &str = "mta mta1 pull --auto && mta mta2 pull --auto";

#[test]
fn the_recipes_work_as_printed() {
    let mut server = Server::start();
    let home = scratch_dir();
    let mut terminal = open_terminal(&server, home.path());
    let address = format!("localhost:{}", server.address.port());
    let page = PAGE.replace("cm1", &address);
    let mut sections = page.split("\n## ");
    let mut follow = |terminal: &mut Terminal, title: &str| {
        let section = sections.next().unwrap();
        assert!(section.starts_with(title), "{section}");
        type_page(terminal, section)
    };

    follow(&mut terminal, "# Recipes");
    type_page(&mut terminal, &SITE.replace("cm1", &address));
    let clone = server.git().clone_of("default");
    clone.write("default/common.conf", clone.read("default/common.conf") + "Max_Retries = 77\n");
    terminal.run(&format!(
        "GIT_COMMITTER_DATE=$(date -R -d 'last tuesday 12:00') git -C '{}' \
         -c user.name=admin -c user.email=admin@example.com commit --all -m 'Retry more often'",
        clone.path.display()
    ));
    server.import_commits("default", &clone);
    terminal.run("eccfg pull");

    assert!(follow(&mut terminal, "Give one node").contains("192.0.2.11"));
    follow(&mut terminal, "Throttle");
    assert!(follow(&mut terminal, "Rotate").contains("BEGIN PUBLIC KEY"));
    assert!(follow(&mut terminal, "Undo").contains("-Max_Retries = 77"));
    terminal.run(PULL);
    terminal.run("mta mta1 eval binding outbound domain example.net | grep -c -e 192.0.2.11 -e 100/60 | grep -x 2");
    terminal.run("mta mta2 eval opendkim signer selector | grep s2");
    terminal.run(
        "openssl rsa -noout -in ~/mta2/opt/msys/ecelerity/etc/conf/default/dkim/example.com/s2.key",
    );
    assert!(!terminal.run("mta mta2 eval").contains("= 77"));

    terminal.run("eccfg freeze Holidays");
    assert!(terminal.run("eccfg rollout").contains("(Holidays)"));
    assert!(
        terminal.run("eccfg put --dry-run /dev/null default/empty").contains("default are frozen")
    );
    follow(&mut terminal, "Fix an emergency");
    terminal.run(PULL);
    terminal.run("mta mta2 eval domain example.org suspend_delivery | grep '= true'");

    assert!(follow(&mut terminal, "Do maintenance").contains("no longer held"));

    let screen = follow(&mut terminal, "Replace a node");
    let bootstrap = screen.lines().find(|line| line.contains("eccfg bootstrap")).unwrap();
    terminal.run(&bootstrap.trim().replace("eccfg bootstrap", "mta new bootstrap"));
    terminal.run("mta new pull --auto");
    terminal.run("mta mta2 pull --auto # fails");

    follow(&mut terminal, "Offboard");
    assert!(!terminal.run("eccfg account list").contains("postmaster"));

    // The site is younger than a month.
    follow(&mut terminal, "Export");
    terminal.run("grep 'account postmaster from' ~/audit.txt # fails");
    terminal
        .run("eccfg audit --since 'last month' --until 'this month' | grep 'account postmaster'");
    assert_eq!(sections.next(), None);
}

fn open_terminal(server: &Server, home: &Path) -> Terminal {
    let mut terminal = Terminal::open(home);
    let programs = Path::new(env!("CARGO_BIN_EXE_eccfg")).parent().unwrap().display();
    let password = server.password("admin");
    let port = server.address.port();
    terminal.run(&format!("set -o pipefail; PATH='{programs}':$PATH"));
    terminal
        .run(&format!("export GIT_SSL_CAINFO='{}'", server.state("apache/server.crt").display()));
    terminal.run(&format!("url='https://admin:{password}@localhost:{port}/config/default'"));
    let other_password = "correct horse battery staple";
    terminal.replies = vec![
        ("(y/n) ".into(), "y".into()),
        ("Password for admin: ".into(), password),
        (" for postmaster: ".into(), other_password.into()),
        ("Retype new password: ".into(), other_password.into()),
    ];
    terminal
}
