//! Writes the subcluster and node names to cluster.boot.

use std::fs;
use std::io;
use std::path::Path;

use ecconfigd_base::files::{if_present, replace};

use crate::Error;
use crate::login::shared_file;
use crate::session::Session;

/// Sets a key such as `cluster_name`, creating the file if necessary. All other lines are preserved.
pub fn set(session: &Session, key: &str, value: &str) -> Result<(), Error> {
    let file = &session.layout.cluster_boot();
    let before = if_present(fs::read_to_string(file)).map_err(Error::file(file))?;
    let after = with_key(before.as_deref().unwrap_or_default(), key, value);
    let written = match (before, &session.new_cluster_boot) {
        (Some(before), _) if before == after => Ok(()),
        (None, Some(new)) => new.publish(file, &after),
        _ => write(file, &after),
    };
    written.map_err(Error::file(file))
}

fn write(file: &Path, text: &str) -> io::Result<()> {
    match replace(file, text, 0o644, None) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && file.exists() => {
            shared_file::overwrite(file, text)
        }
        replaced => replaced,
    }
}

fn with_key(text: &str, key: &str, value: &str) -> String {
    let is_set = |line: &&str| line.split_once('=').is_some_and(|(other, _)| other.trim() == key);
    let mut lines: Vec<&str> = text.lines().filter(|line| !is_set(line)).collect();
    let set = format!("{key}={value}");
    match text.lines().position(|line| is_set(&line)) {
        Some(position) => lines.insert(position, &set),
        None => lines.push(&set),
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_lines_are_preserved() {
        let text = "# mine\nautoupdate=true\ncluster_name = old\necconfigd.1=scmgr\nodd=1\n";
        let named = text.replace("cluster_name = old", "cluster_name=west");
        assert_eq!(with_key(text, "cluster_name", "west"), named);
        assert_eq!(
            with_key("autoupdate=true", "cluster_name", "west"),
            "autoupdate=true\ncluster_name=west\n"
        );
        assert_eq!(with_key("", "cluster_name", "west"), "cluster_name=west\n");
    }
}
