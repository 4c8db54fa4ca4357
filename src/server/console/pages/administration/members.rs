//! The servers of the cluster.

use ecconfigd_api::{MemberRole, MemberStatus};
use ecconfigd_control::Error;

use crate::html::{Card, HtmlTable, Page, Paragraph, Phrase, Tone};
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let mut page = Page::live("Servers");
    let healthy = visit.members.iter().filter(|member| member.problem().is_none()).count();
    page.subtitle = match visit.members.len() {
        0 | 1 => {
            Phrase::from("This is the only server. To add one, run ")
                + Phrase::typed("eccfg join")
                + " on the new host."
        }
        all => format!("{healthy} of {all} servers are healthy.").into(),
    };
    page.add(table(visit));
    let admitted = visit.app.log.members().admitted();
    if !admitted.is_empty() {
        let details = admitted.iter().map(|server| Paragraph::of(server.details().join(". ")));
        page.add(Card::new("Admitted servers").with_all(details));
    }
    Ok(page)
}

fn table(visit: &Visit) -> HtmlTable {
    let state = |problem: Option<String>| match problem {
        None => Phrase::badge(Tone::Good, "healthy"),
        Some(problem) => Phrase::badge(Tone::Bad, "unhealthy") + " " + problem,
    };
    let log = &visit.app.log;
    if visit.members.is_empty() {
        let name = log.members().own_name();
        let problem = log.impairment().map(|impairment| impairment.to_string());
        let row = [Phrase::strong(name), "standalone".into(), state(problem)];
        return HtmlTable::new(["Server", "Role", "State"], [row]);
    }
    let row = |member: &MemberStatus| {
        let role = match member.role {
            MemberRole::Leader => "leader",
            MemberRole::Follower => "follower",
            _ => "non-voting follower",
        };
        [
            Phrase::strong(&member.name),
            role.into(),
            state(member.problem()),
            member.behind.map(|entries| entries.to_string()).unwrap_or_default().into(),
            member.address.as_str().into(),
            member.own.as_ref().map_or("", |own| &own.version).into(),
        ]
    };
    let head = ["Server", "Role", "State", "Entries behind", "Address", "Version"];
    HtmlTable::new(head, visit.members.iter().map(row))
}
