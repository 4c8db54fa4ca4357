//! Which revisions a filter selects, in `eccfg log` and in the console.

/// A revision must meet all conditions that are set. Case is ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RevisionFilter {
    /// A part of the author, who is written as `NAME <EMAIL>`.
    pub author: Option<String>,
    /// A part of the commit message.
    pub message: Option<String>,
    /// The earliest commit time, in Unix seconds.
    pub since: Option<i64>,
    /// The latest commit time, in Unix seconds.
    pub until: Option<i64>,
}

/// What a filter sees of a revision.
#[derive(Clone, Copy, Debug)]
pub struct FilteredRevision<'a> {
    /// The author's name.
    pub author: &'a str,
    /// The author's email address.
    pub email: &'a str,
    /// The commit message.
    pub message: &'a str,
    /// The commit time, in Unix seconds.
    pub time: i64,
}

impl RevisionFilter {
    /// Whether the filter selects a revision.
    pub fn matches(&self, revision: FilteredRevision<'_>) -> bool {
        let FilteredRevision { author, email, message, time } = revision;
        self.since.is_none_or(|since| time >= since)
            && self.until.is_none_or(|until| time <= until)
            && contains(&format!("{author} <{email}>"), self.author.as_deref())
            && contains(message, self.message.as_deref())
    }
}

fn contains(text: &str, wanted: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| text.to_lowercase().contains(&wanted.to_lowercase()))
}
