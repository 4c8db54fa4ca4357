//! Options of the commands that connect a machine to a cluster.

use std::path::PathBuf;

use clap::Args;

/// How to verify the certificate of a server that is not trusted yet.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub struct VerificationOptions {
    /// Expected fingerprint of the server's certificate. To print it, run
    /// `openssl x509 -noout -fingerprint -sha256 -in /var/ecconfigd/apache/server.crt` on the server.
    #[arg(long, value_name = "SHA256:HEX")]
    pub fingerprint: Option<String>,
    /// Verify servers against the CA certificates in this file.
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
}

impl VerificationOptions {
    pub fn is_given(&self) -> bool {
        self.fingerprint.is_some() || self.ca_file.is_some()
    }
}

#[derive(Debug, Args)]
pub struct BootstrapOptions {
    /// Subcluster for this node to join [default: default].
    #[arg(long, value_name = "NAME", conflicts_with = "singlenode")]
    pub clustername: Option<String>,
    /// Set up a standalone node, without writing cluster.boot.
    #[arg(long)]
    pub singlenode: bool,
    /// Do nothing if this node already has a working copy of this subcluster and server. That needs no token or
    /// password.
    #[arg(long)]
    pub if_missing: bool,
    #[command(flatten)]
    pub enrollment: EnrollmentOptions,
    /// Server to check out from [default: localhost].
    #[arg(value_name = "HOST[:PORT]")]
    pub server: Option<String>,
}

#[derive(Debug, Args)]
pub struct RegisterOptions {
    /// Name of this node [default: node_name in cluster.boot, or the short host name].
    #[arg(long, value_name = "NAME")]
    pub node_name: Option<String>,
    /// Log in with a token from `eccfg token create --node NAME` instead of a password. Use - to read it from
    /// standard input [default: $ECCFG_TOKEN].
    #[arg(long, value_name = "TOKEN")]
    pub token: Option<String>,
    /// Replace another machine that is registered under this name.
    #[arg(long)]
    pub replace: bool,
    /// Do nothing if this node already has a key under this name. That needs no token or password.
    #[arg(long, conflicts_with = "replace")]
    pub if_missing: bool,
}

#[derive(Debug, Args)]
pub struct JoinOptions {
    /// Do nothing if this machine has already joined a cluster. That needs no password.
    #[arg(long)]
    pub if_missing: bool,
    #[command(flatten)]
    pub verification: VerificationOptions,
    /// Any member of the cluster, or the standalone server that becomes its first member.
    #[arg(value_name = "HOST[:PORT]")]
    pub server: String,
}

#[derive(Debug, Args)]
pub struct EnrollmentOptions {
    /// Name of this node [default: node_name in cluster.boot, or the short host name].
    #[arg(long, value_name = "NAME")]
    pub node_name: Option<String>,
    /// Log in with a token from `eccfg token create --node NAME` instead of a password. Use - to read it from
    /// standard input [default: $ECCFG_TOKEN].
    #[arg(long, value_name = "TOKEN")]
    pub token: Option<String>,
    #[command(flatten)]
    pub verification: VerificationOptions,
}

/// The arguments that only the conversion uses.
const OF_CONVERSION: [&str; 6] =
    ["live_dir", "node_name", "token", "fingerprint", "ca_file", "server"];

#[derive(Debug, Args)]
pub struct NodeTakeoverOptions {
    /// Return the working copy to Subversion at the revision of the takeover, and restore the original programs.
    #[arg(long, conflicts_with = "finish", conflicts_with_all = OF_CONVERSION)]
    pub undo: bool,
    /// Make the takeover permanent by deleting the files saved for --undo.
    #[arg(long, conflicts_with_all = OF_CONVERSION)]
    pub finish: bool,
    /// Permanently stop the original server on this node. Use this if its repositories are only replicas.
    #[arg(long)]
    pub retire_server: bool,
    /// Repository directory that this node has checked out, or / for the repository root.
    #[arg(long, value_name = "DIR", default_value_t)]
    pub live_dir: ecconfigd_momentum::LiveDirectory,
    #[command(flatten)]
    pub enrollment: EnrollmentOptions,
    /// Server to use [default: the one that Subversion checked out from].
    #[arg(value_name = "HOST[:PORT]")]
    pub server: Option<String>,
}
