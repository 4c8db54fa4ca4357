//! `/members` and `/password`: the servers of the cluster, and accounts.

mod certificate;

use std::fmt;

use ecconfigd_base::time::duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

pub use self::certificate::{CertificateDates, CertificateNotice};

const TABLE_WIDTH: usize = 80;
const COLUMNS: [&str; 6] = ["NAME", "ADDRESS", "ROLE", "STATUS", "LOG", "BEHIND"];
const COLUMN_GAP: &str = "  ";
const NAME_COLUMN: usize = 0;
const ADDRESS_COLUMN: usize = 1;

type TableRow = [String; COLUMNS.len()];

/// The response to `GET /members`. `Display` formats it as the table for `ecconfigd members`. Both lists are empty on
/// a standalone server.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct MemberList {
    /// The current members, sorted by name.
    pub members: Vec<MemberStatus>,
    /// Servers that have been admitted but have not joined.
    pub admitted: Vec<Admitted>,
    /// The cluster format, which every member must support.
    pub format: u32,
}

/// Clocks that differ by more than this many seconds are reported, and do not confirm each other.
pub const MAX_CLOCK_SKEW: u64 = 30;
/// The status of a member whose only problem is its clock.
const CLOCK_SKEW: &str = "clock-skew";

/// The status of one member, as seen from another.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct MemberStatus {
    /// The member's host name.
    pub name: String,
    /// The `HOST:PORT` that other members connect to.
    pub address: String,
    /// The member's key, as `sha256//BASE64`.
    pub key: String,
    /// The member's raft role.
    pub role: MemberRole,
    /// The address in `msgc_server.conf`, if the member is reached at another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listed: Option<String>,
    /// The member's self-reported status; `None` if it is unreachable.
    #[serde(rename = "standing")]
    pub own: Option<SelfReportedStatus>,
    /// The member's lag in log entries; `None` if it is unreachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
    /// How many seconds the member's clock is ahead of the cluster's time; `None` if it is unreachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_skew: Option<i64>,
}

/// A member's raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum MemberRole {
    /// Appends entries to the log.
    Leader,
    /// A voting member other than the leader.
    Follower,
    /// A non-voter: a read replica, or a member that is still catching up.
    Learner,
    /// A role added by a later version.
    #[serde(other)]
    Unknown,
}

/// A member's self-reported status.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SelfReportedStatus {
    /// The ecconfigd version, such as `1.0.0+7db2718`.
    pub version: String,
    /// The newest cluster format that this version supports.
    pub newest_format: u32,
    /// The index of the last log entry.
    pub log: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The member's clock, in Unix seconds.
    pub time: i64,
    /// Whether the member votes but serves no clients.
    pub witness: bool,
    /// Whether the member serves clients but never votes.
    pub read_replica: bool,
    /// When its certificate is renewed or expires.
    pub certificate: CertificateDates,
    /// Why the member cannot serve clients normally.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impairment: Option<Impairment>,
}

impl MemberStatus {
    /// The member's impairment; `None` if it is healthy or unreachable.
    pub fn impairment(&self) -> Option<Impairment> {
        self.own.as_ref()?.impairment
    }

    /// Describes the member's problem; `None` if it is reachable and healthy.
    pub fn problem(&self) -> Option<String> {
        let Some(own) = &self.own else { return Some("unreachable".to_owned()) };
        if let Some(impairment) = own.impairment {
            return Some(impairment.to_string());
        }
        self.clock_problem().map(|problem| format!("{CLOCK_SKEW}: {problem}"))
    }

    /// `ok`, `unreachable`, `clock-skew`, or the word of the member's impairment.
    pub fn word(&self) -> &'static str {
        match self.impairment() {
            Some(impairment) => impairment.word(),
            None if self.own.is_none() => "unreachable",
            None if self.clock_problem().is_some() => CLOCK_SKEW,
            None => "ok",
        }
    }

    fn clock_problem(&self) -> Option<String> {
        let skew = self.clock_skew.filter(|skew| skew.unsigned_abs() > MAX_CLOCK_SKEW)?;
        let direction = if skew > 0 { "ahead of" } else { "behind" };
        Some(format!(
            "its clock is {} {direction} the cluster's; run `timedatectl` there",
            duration(skew.unsigned_abs())
        ))
    }

    fn row(&self) -> TableRow {
        let role: &str = match (self.role, &self.own) {
            (MemberRole::Follower, Some(own)) if own.witness => "witness",
            (MemberRole::Learner, Some(own)) if own.read_replica => "read-replica",
            (role, _) => role.into(),
        };
        let own = self.own.as_ref();
        let status = self.word();
        let number =
            |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
        let log = number(own.map(|own| own.log));
        let behind = number(self.behind);
        [self.name.clone(), self.address.clone(), role.into(), status.into(), log, behind]
    }

    fn details(&self) -> impl Iterator<Item = String> {
        let problem = match &self.own {
            Some(own) => own.impairment.map(|impairment| impairment.description().to_owned()),
            None => Some("no response; run `systemctl status ecconfigd` on that host".to_owned()),
        };
        let listed = self.listed.as_ref();
        let listed = listed.map(|listed| format!("no response at its listed address {listed}"));
        let details = [problem, self.clock_problem(), listed].into_iter().flatten();
        details.map(|detail| format!("{}: {detail}", self.name))
    }
}

impl MemberList {
    /// The cluster's format, and the members that are too old for it or keep it from being raised.
    fn formats(&self) -> Vec<String> {
        let format = self.format;
        let supported = self
            .members
            .iter()
            .filter_map(|member| Some((&member.name, member.own.as_ref()?.newest_format)));
        let newest = supported.clone().map(|(_, own)| own).max().unwrap_or(format);
        let mut lines = vec![format!("The cluster format is {format}.")];
        for (name, own) in supported {
            if own < format {
                lines.push(format!("{name}: too old to receive changes; upgrade ecconfigd there"));
            } else if own < newest {
                lines.push(format!("{name}: needs an upgrade for format {newest}"));
            }
        }
        lines
    }

    /// One line if all reachable members run the same version, otherwise one line per member.
    fn versions(&self) -> Vec<String> {
        let versions = self
            .members
            .iter()
            .filter_map(|member| Some((&member.name, &member.own.as_ref()?.version)));
        let versions: Vec<_> = versions.collect();
        match versions.first() {
            Some((_, first)) if versions.iter().all(|(_, version)| version == first) => {
                vec![format!("All reachable members run ecconfigd {first}.")]
            }
            _ => versions
                .iter()
                .map(|(name, version)| format!("{name}: ecconfigd {version}"))
                .collect(),
        }
    }
}

/// Scripts split the rows at spaces, so every cell is one word and no column is ever left out.
impl fmt::Display for MemberList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = vec![COLUMNS.map(str::to_owned)];
        rows.extend(self.members.iter().map(MemberStatus::row));
        rows.extend(self.admitted.iter().map(Admitted::row));
        let mut details: Vec<String> =
            self.members.iter().flat_map(MemberStatus::details).collect();
        details.extend(self.admitted.iter().flat_map(Admitted::details));

        let gaps = COLUMN_GAP.len() * (COLUMNS.len() - 1);
        if column_widths(&rows).iter().sum::<usize>() + gaps > TABLE_WIDTH {
            for row in rows[1..].iter_mut().filter(|row| !row[ADDRESS_COLUMN].is_empty()) {
                let address = std::mem::replace(&mut row[ADDRESS_COLUMN], "(below)".into());
                details.push(format!("{}: address {address}", row[NAME_COLUMN]));
            }
        }
        details.extend(self.versions());
        details.extend(self.formats());

        let widths = column_widths(&rows);
        for row in &rows {
            let cells = row.iter().map(|cell| if cell.is_empty() { "-" } else { cell.as_str() });
            let cells = cells.zip(widths).map(|(cell, width)| format!("{cell:<width$}"));
            writeln!(f, "{}", cells.collect::<Vec<_>>().join(COLUMN_GAP).trim_end())?;
        }
        write!(f, "\n{}", details.join("\n"))
    }
}

fn column_widths(rows: &[TableRow]) -> [usize; COLUMNS.len()] {
    std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or_default())
}

/// A server that has been admitted but is not a member yet.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Admitted {
    /// The server's host name.
    pub name: String,
    /// The server's key, as `sha256//BASE64`.
    pub key: String,
    /// Whether the server has contacted the cluster.
    pub announced: bool,
    /// The server's address in `msgc_server.conf`, if it is listed.
    pub listed: Option<String>,
}

impl Admitted {
    fn row(&self) -> TableRow {
        let address = self.listed.as_deref().unwrap_or_default();
        [self.name.as_str(), address, "", "pending", "", ""].map(str::to_owned)
    }

    /// Why the server is not a member yet, and how to revoke its admission.
    pub fn details(&self) -> [String; 2] {
        let Self { name, announced, listed, .. } = self;
        let reason = match listed {
            None => "not listed in global/msgc_server.conf".to_owned(),
            Some(_) if !announced => "has not contacted the cluster yet".to_owned(),
            Some(listed) => format!("no response at its listed address {listed}"),
        };
        [
            format!("{name}: admitted, but {reason}"),
            format!("{name}: to revoke its admission, run `ecconfigd members remove {name}`"),
        ]
    }
}

/// Why a server is unhealthy. Displays as `word: description`. The word is stable, because monitoring matches on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Impairment {
    /// The server has been admitted but has no repositories yet.
    Joining,
    /// The other members report that the server has been removed.
    Removed,
    /// The server's key differs from the one that the other members know.
    UnknownKey,
    /// Other members have another history, and no majority has that of this server.
    Diverged,
    /// The server cannot write to its disk, or cannot apply a committed entry.
    Stuck,
    /// The server has too little disk space to accept changes.
    DiskFull,
    /// The server cannot read `global`, or cannot read any of the other repositories.
    Unreadable,
    /// Neither the server nor any member that it reaches has a leader with a quorum.
    NoLeader,
    /// There is a leader, but connections between it and this server, or from this server to a majority, fail.
    CutOff,
    /// The server has not applied changes that another member serves.
    Behind,
    /// An impairment added by a later version.
    #[serde(other)]
    Other,
}

impl Impairment {
    /// The status in `ecconfigd members`, the API and the metrics, such as `disk-full`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Removed => "removed",
            Self::UnknownKey => "unknown-key",
            Self::Diverged => "diverged",
            Self::Stuck => "stuck",
            Self::DiskFull => "disk-full",
            Self::NoLeader => "no-leader",
            Self::CutOff => "cut-off",
            Self::Unreadable => "unreadable",
            Self::Behind => "behind",
            Self::Other => "impaired",
        }
    }

    fn description(self) -> &'static str {
        match self {
            Self::Joining => "waiting to become a member of the cluster",
            Self::Removed => "no longer a member of the cluster, data is out of date",
            Self::UnknownKey => {
                "the server's key has changed; to rejoin, run `eccfg join HOST` on it, or on the only member `ecconfigd recover --force-new-cluster`"
            }
            Self::Diverged => {
                "its history differs from that of other members, so it accepts no changes; start all members, and if no majority agrees, run `ecconfigd recover` on the one whose data is to stay"
            }
            Self::Stuck => "cannot store or apply a change; check the server's disk and its log",
            Self::DiskFull => "not enough disk space to accept changes",
            Self::NoLeader => {
                "cannot reach a majority of the cluster's servers, so commits fail; mail is not affected; if they cannot return, run `ecconfigd recover`"
            }
            Self::CutOff => {
                "connections with the leader or with most members fail; check the firewall and the network"
            }
            Self::Unreadable => {
                "cannot read the repositories that nodes need; see the server's log"
            }
            Self::Behind => "has not applied the cluster's latest changes",
            Self::Other => "reports a problem that this version of ecconfigd does not recognize",
        }
    }
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.word(), self.description())
    }
}

/// The body of `POST /members`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with \"name\" and \"key\"")]
pub struct AdmitRequest {
    /// The host name under which `msgc_server.conf` lists the server.
    pub name: String,
    /// The key of the server's certificate, `sha256//BASE64`.
    pub key: String,
}

/// The body of `PUT /password`. It is not `Debug`, so that it cannot be logged.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PasswordRequest {
    /// The new password, in plain text.
    pub password: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, role: MemberRole, version: Option<&str>) -> MemberStatus {
        let own = version.map(|version| SelfReportedStatus {
            time: 0,
            version: version.into(),
            newest_format: 1,
            log: 41,
            applied: 41,
            witness: false,
            certificate: CertificateDates::default(),
            read_replica: role == MemberRole::Learner,
            impairment: (role == MemberRole::Learner).then_some(Impairment::DiskFull),
        });
        let address = format!("{name}:2027");
        let behind = version.map(|_| 0);
        MemberStatus {
            clock_skew: None,
            name: name.into(),
            address,
            key: String::new(),
            role,
            listed: None,
            own,
            behind,
        }
    }

    #[test]
    fn table_has_one_status_word_per_row_and_details_below() {
        let members = vec![
            member("m0", MemberRole::Leader, Some("1.1.0")),
            member("m1", MemberRole::Follower, None),
            member("m2", MemberRole::Learner, Some("1.0.0")),
        ];
        let admitted =
            vec![Admitted { name: "m3".into(), key: String::new(), announced: true, listed: None }];
        let expected = [
            "NAME  ADDRESS  ROLE          STATUS       LOG  BEHIND",
            "m0    m0:2027  leader        ok           41   0",
            "m1    m1:2027  follower      unreachable  -    -",
            "m2    m2:2027  read-replica  disk-full    41   0",
            "m3    -        -             pending      -    -",
            "",
            "m1: no response; run `systemctl status ecconfigd` on that host",
            "m2: not enough disk space to accept changes",
            "m3: admitted, but not listed in global/msgc_server.conf",
            "m3: to revoke its admission, run `ecconfigd members remove m3`",
            "m0: ecconfigd 1.1.0",
            "m2: ecconfigd 1.0.0",
            "The cluster format is 1.",
        ];
        assert_eq!(MemberList { members, admitted, format: 1 }.to_string(), expected.join("\n"));
    }

    #[test]
    fn impairment_has_the_same_word_in_text_and_json() {
        use Impairment::*;
        for impairment in [
            Joining, Removed, UnknownKey, Diverged, Stuck, DiskFull, Unreadable, NoLeader, CutOff,
            Behind,
        ] {
            assert_eq!(serde_json::to_value(impairment).unwrap(), impairment.word());
        }
        assert_eq!(serde_json::from_str::<Impairment>("\"new\"").unwrap(), Other);
    }

    #[test]
    fn long_addresses_move_below_the_table() {
        let name = "config1.frankfurt.example.com";
        let members = vec![member(name, MemberRole::Leader, Some("1.1.0"))];
        let table = MemberList { members, ..MemberList::default() }.to_string();
        assert!(table.lines().all(|line| line.len() <= TABLE_WIDTH), "{table}");
        assert!(table.contains(&format!("{name}  (below)  leader")), "{table}");
        assert!(table.contains(&format!("{name}: address {name}:2027\n")), "{table}");
    }

    #[test]
    fn table_names_the_members_to_upgrade() {
        for (format, advice) in [
            (1, "m1: needs an upgrade for format 2"),
            (2, "m1: too old to receive changes; upgrade ecconfigd there"),
        ] {
            let mut upgraded = member("m0", MemberRole::Leader, Some("1.1.0"));
            upgraded.own.as_mut().unwrap().newest_format = 2;
            let members = vec![upgraded, member("m1", MemberRole::Follower, Some("1.0.0"))];
            let table = MemberList { members, admitted: Vec::new(), format }.to_string();
            let expected = format!("The cluster format is {format}.\n{advice}");
            assert!(table.ends_with(&expected), "{table}");
        }
    }
}
