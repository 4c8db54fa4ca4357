//! Files that include each other for ever.

use super::{Inclusion, Site};
use crate::site::tree::IncludedFiles;

/// The includes that lead back to a file through which they are read.
pub(super) fn cycles(site: &Site) -> Vec<&Inclusion> {
    #[derive(Clone, Copy, PartialEq)]
    enum State {
        New,
        /// It includes, perhaps through others, the file that is looked at.
        Open,
        Done,
    }
    let mut states = vec![State::New; site.tree.paths().len()];
    let mut found = Vec::new();
    for file in 0..states.len() {
        let mut open = match states[file] {
            State::New => vec![(file, edges(site, file))],
            _ => continue,
        };
        states[file] = State::Open;
        while let Some((file, edges)) = open.last_mut() {
            let Some((inclusion, target)) = edges.next() else {
                states[*file] = State::Done;
                open.pop();
                continue;
            };
            match states[target] {
                State::New => {
                    states[target] = State::Open;
                    open.push((target, self::edges(site, target)));
                }
                State::Open => found.push(inclusion),
                State::Done => {}
            }
        }
    }
    found
}

/// Where the includes of a file lead on every node.
fn edges(site: &Site, file: usize) -> Box<dyn Iterator<Item = (&Inclusion, usize)> + '_> {
    let certain = site.includes_of(file).iter().filter_map(|inclusion| match &inclusion.target {
        IncludedFiles::Files(files) => Some((inclusion, files)),
        _ => None,
    });
    Box::new(
        certain.flat_map(|(inclusion, files)| files.iter().map(move |&file| (inclusion, file))),
    )
}
