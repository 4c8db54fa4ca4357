//! The options of the commands with which a machine comes to a cluster.

use std::path::PathBuf;

use clap::Args;

/// How to verify the certificate of a server that is not trusted yet.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub struct VerificationOptions {
    /// The fingerprint of the server's certificate. On the server,
    /// `openssl x509 -noout -fingerprint -sha256 -in /var/ecconfigd/apache/server.crt` tells it.
    #[arg(long, value_name = "SHA256:HEX")]
    pub fingerprint: Option<String>,
    /// A file of certificates that sign those of the servers.
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct BootstrapOptions {
    /// The subcluster that this node is to be a member of [default: default].
    #[arg(long, value_name = "NAME", conflicts_with = "singlenode")]
    pub clustername: Option<String>,
    /// This node is no member of a cluster: cluster.boot is not written.
    #[arg(long)]
    pub singlenode: bool,
    #[command(flatten)]
    pub contact: FirstContactOptions,
    /// The server [default: the one on this machine].
    #[arg(value_name = "HOST[:PORT]")]
    pub server: Option<String>,
}

#[derive(Debug, Args)]
pub struct RegisterOptions {
    /// The name of this node [default: node_name in cluster.boot, or the short name of the host].
    #[arg(long, value_name = "NAME")]
    pub node_name: Option<String>,
    /// In place of a password: what `ecconfigd token --node NAME` has printed on a server. - reads it from
    /// the standard input [default: $ECCFG_TOKEN].
    #[arg(long, value_name = "TOKEN")]
    pub token: Option<String>,
    /// Take the place of another machine that has this name.
    #[arg(long)]
    pub replace: bool,
}

#[derive(Debug, Args)]
pub struct JoinOptions {
    #[command(flatten)]
    pub verification: VerificationOptions,
    /// A server of the cluster, or the one that is to be the first of it.
    #[arg(value_name = "HOST[:PORT]")]
    pub server: String,
}

#[derive(Debug, Args)]
pub struct FirstContactOptions {
    /// The name of this node [default: node_name in cluster.boot, or the short name of the host].
    #[arg(long, value_name = "NAME")]
    pub node_name: Option<String>,
    /// In place of a password: what `ecconfigd token --node NAME` has printed on a server. - reads it from
    /// the standard input [default: $ECCFG_TOKEN].
    #[arg(long, value_name = "TOKEN")]
    pub token: Option<String>,
    #[command(flatten)]
    pub verification: VerificationOptions,
}

#[derive(Debug, Args)]
pub struct NodeTakeoverOptions {
    /// Give the working copy back to Subversion, at the revision of the takeover, and bring the original's programs back.
    #[arg(long, conflicts_with = "finish")]
    pub undo: bool,
    /// Delete what was kept for --undo.
    #[arg(long)]
    pub finish: bool,
    /// The original server on this node has only copies of the repositories: stop it for good.
    #[arg(long)]
    pub retire_server: bool,
    /// The directory of the subcluster's repository that this node has checked out, or / for its root.
    #[arg(long, value_name = "DIR", default_value_t)]
    pub live_dir: ecconfigd_momentum::LiveDirectory,
    #[command(flatten)]
    pub contact: FirstContactOptions,
    /// The server [default: the one that Subversion has checked out from].
    #[arg(value_name = "HOST[:PORT]")]
    pub server: Option<String>,
}
