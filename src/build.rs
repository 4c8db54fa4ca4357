//! Passes the version and the commit being built to the programs in `src/bin`.

use std::path::Path;
use std::process::Command;

fn main() {
    let suffix = commit().map(|commit| format!("+{commit}")).unwrap_or_default();
    println!("cargo::rustc-env=ECCONFIGD_VERSION={}{suffix}", env!("CARGO_PKG_VERSION"));
}

/// The abbreviated commit ID of `HEAD`, or `None` if the sources are not a git checkout.
fn commit() -> Option<String> {
    // Without at least one rerun-if-changed line, cargo reruns this script whenever any file in the package changes.
    println!("cargo::rerun-if-changed=src/build.rs");
    // Commits and checkouts change HEAD or its reflog. Cargo counts a missing file as always changed.
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])?.get(..7).map(str::to_owned)
}

fn git(arguments: &[&str]) -> Option<String> {
    // An explicit --git-dir stops git from finding an enclosing repository that a source archive was unpacked into, and
    // from rejecting a checkout owned by another user.
    let output = Command::new("git").arg("--git-dir=.git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
