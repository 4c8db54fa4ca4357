//! The filters of the console's history.

use crate::fixture::{Server, succeeds};

#[test]
fn history_is_filtered_by_author_message_and_days_of_a_time_zone() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    // In Berlin, 2024-03-31 had 23 hours.
    let commits = [
        ("Alpha", "netops", "2024-03-30T22:59:59Z"),
        ("Bravo", "postmaster", "2024-03-30T23:00:00Z"),
        ("Charlie", "netops", "2024-03-31T21:59:59Z"),
        ("Delta", "postmaster", "2024-03-31T22:00:00Z"),
    ];
    for (subject, author, time) in commits {
        let message = format!("{subject}\n\nTicket {subject}-1\npassword = \"hidden0value\"");
        let mut git = clone.git.command(&clone.path);
        git.env("GIT_AUTHOR_NAME", author).env("GIT_COMMITTER_DATE", time);
        git.env("GIT_AUTHOR_EMAIL", format!("{author}@example.com"));
        succeeds(git.args(["commit", "--allow-empty", "-m", &message]).output().unwrap());
    }
    server.import_commits("default", &clone);
    let history = |query: &str| server.curl(&format!("/console/history?{query}")).send();

    let day = "since=2024-03-31&until=2024-03-31";
    for (query, expected) in [
        ("author=NETOPS", "Alpha Charlie"),
        ("s=default&q=delta-1", "Delta"),
        ("q=hidden0", ""),
        (day, "Charlie Delta"),
        (&format!("{day}&zone=Europe/Berlin&offset=0"), "Bravo Charlie"),
        (&format!("{day}&zone=Unknown/Zone&offset=7200"), "Alpha Bravo Charlie"),
        (&format!("{day}&s=default&author=postmaster@"), "Delta"),
    ] {
        let reply = history(query);
        assert_eq!(reply.status, 200, "{query}");
        let mut listed = Vec::from(commits.map(|(subject, ..)| subject));
        listed.retain(|subject| reply.text().contains(subject));
        assert_eq!(listed.join(" "), expected, "{query}");
    }
    for (query, status, expected) in [
        ("since=2024-02-30", 400, "invalid date"),
        ("since=2024-04-01&until=2024-03-31", 400, "after the last day"),
        ("since=9000-01-01", 400, "in the future"),
        ("zone=../../etc/passwd", 400, "unknown time zone"),
        ("s=default&path=typo", 404, "has the path typo"),
    ] {
        let reply = history(query);
        assert!(reply.status == status && reply.text().contains(expected), "{query}: {reply:?}");
    }
}
