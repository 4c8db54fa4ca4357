//! `eccfg nodes`: lists which node has which revision, tells how long revisions took, waits for them, and has nodes forgotten.

mod drift;
mod forget;
mod hold;
mod keys;
mod reported_node;
mod table;
mod times;
mod wait;

use ecconfigd_client::{NodeList, SubclusterHead};

pub use self::drift::drift;
pub use self::forget::forget;
pub use self::hold::hold;
pub use self::keys::{list_keys, revoke};
pub use self::reported_node::other_version;
use self::reported_node::{ReportedNode, count_nodes, read_rows};
pub use self::table::lines;
use self::table::print_table;
pub use self::times::times;
pub use self::wait::{awaited_revision, wait};
use crate::Error;
use crate::cli::args::{NodesOptions, OutputFormat};
use crate::login::LoginAs;
use crate::session::Session;

/// Lists all nodes, or those that the options choose.
pub fn run(session: &Session, options: &NodesOptions) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    let mut list = remote.nodes(None)?;
    if let Some(wanted) = &options.wanted {
        keep_wanted(&mut list, wanted, &subclusters)?;
    }
    let all = read_rows(&list.rows)?;
    let is_chosen = |row: &ReportedNode| {
        let chooses_all = !options.failed && !options.behind;
        chooses_all || options.failed && row.has_failed() || options.behind && row.is_late()
    };
    let mut chosen = all.iter().map(is_chosen);
    list.rows.retain(|_| chosen.next().is_none_or(|is_chosen| is_chosen));
    let rows: Vec<&ReportedNode> = all.iter().filter(|row| is_chosen(row)).collect();
    match options.format {
        OutputFormat::Json => session.output.print_json(&list.rows.into()),
        OutputFormat::Text if all.is_empty() => session.output.info("No node has asked yet."),
        OutputFormat::Text if rows.is_empty() => session.output.info("There is no such node."),
        OutputFormat::Text => print_table(session, &rows, &all),
    }
    warn_of_silent_members(session, &list.silent);
    let late = match (options.failed, options.behind) {
        (false, false) => {
            all.iter().filter(|row| row.is_late() || row.has_not_reloaded()).collect()
        }
        _ => rows,
    };
    let (count, total) = (count_nodes(late), count_nodes(&all));
    let (does, has, is) = if count == 1 { ("does", "has", "is") } else { ("do", "have", "are") };
    let what = match (options.failed, options.behind) {
        _ if count == 0 => return Ok(()),
        (false, false) => format!("{does} not run the newest revision"),
        (true, false) => format!("{has} failed"),
        (false, true) => format!("{is} behind"),
        (true, true) => format!("{is} behind or {has} failed"),
    };
    Err(Error::refused(format!("{count} of {total} nodes {what}"), []))
}

/// Keeps the rows of the subcluster with this name, or else those of the node with this name.
fn keep_wanted(
    list: &mut NodeList,
    wanted: &str,
    subclusters: &[SubclusterHead],
) -> Result<(), Error> {
    let is_subcluster = subclusters.iter().any(|subcluster| subcluster.name == wanted);
    let field = if is_subcluster { "subcluster" } else { "node" };
    list.rows
        .retain(|row| row[field].as_str().is_some_and(|name| name.eq_ignore_ascii_case(wanted)));
    match list.rows.is_empty() && !is_subcluster {
        false => Ok(()),
        true => Err(Error::refused(
            format!("no node {wanted} has asked yet, and there is no subcluster with this name"),
            ["eccfg nodes lists all nodes"],
        )),
    }
}

/// Says which servers have not told what they know.
fn warn_of_silent_members(session: &Session, silent: &[String]) {
    if !silent.is_empty() {
        session.output.warn(format_args!(
            "{} did not answer: what nodes have told only there is missing here",
            silent.join(" and ")
        ));
    }
}
