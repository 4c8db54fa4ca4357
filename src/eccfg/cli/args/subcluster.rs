//! The commands behind `eccfg subcluster`.

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub struct PinOptions {
    /// The subcluster.
    pub cluster: String,
    /// The host name of a server.
    pub node: String,
}

#[derive(Debug, Subcommand)]
pub enum SubclusterCommand {
    /// List the subclusters on one line, with ! before one in CONFLICT.
    Clusters,
    /// Put a subcluster into CONFLICT: updates and commits are refused.
    Conflict {
        /// The subcluster.
        cluster: String,
    },
    /// Copy a subcluster.
    ///
    /// If DESTINATION is there, the newest files of SOURCE are copied over its files. Otherwise you are asked
    /// whether to make it.
    Copy {
        /// Make DESTINATION, which must not exist, with all revisions of SOURCE.
        #[arg(long)]
        with_history: bool,
        /// Do not ask, whether DESTINATION is there or not.
        #[arg(short, long)]
        yes: bool,
        /// The subcluster to copy.
        source: String,
        /// The subcluster that is to be like it.
        destination: String,
    },
    /// Make a subcluster from the packaged templates.
    Create {
        /// Its name.
        cluster: String,
    },
    /// Delete a subcluster on all servers. Asks for its name again.
    ///
    /// For 30 days it can be brought back with undelete. Nodes that use it keep what they have.
    Delete {
        /// Do not ask.
        #[arg(short, long)]
        yes: bool,
        /// Its name.
        cluster: String,
    },
    /// Bring a deleted subcluster back, with its history.
    Undelete {
        /// Its name.
        cluster: String,
    },
    /// Tell the host name of the MASTER.
    Master {
        /// The subcluster [default: default].
        cluster: Option<String>,
    },
    /// Pin the MASTER to a node, for good.
    Override(PinOptions),
    /// Let the MASTER be elected again; NODE is it for the moment.
    Resume(PinOptions),
    /// Try to end the CONFLICT of a subcluster.
    Resolve {
        /// The subcluster.
        cluster: String,
    },
    /// Tell the SLAVE nodes that can be reached.
    Slaves {
        /// One line for each, with how many changes of the cluster it lacks.
        #[arg(long)]
        verbose: bool,
        /// The subcluster [default: default].
        cluster: Option<String>,
    },
}
