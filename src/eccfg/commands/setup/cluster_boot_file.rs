//! Writes the subcluster and node names to cluster.boot.

use std::fs;
use std::path::Path;

use ecconfigd_base::files::if_present;

use crate::Error;

/// Sets a key such as `cluster_name`, creating the file if necessary. All other lines are preserved.
pub fn set(file: &Path, key: &str, value: &str) -> Result<(), Error> {
    let before = if_present(fs::read_to_string(file)).map_err(Error::file(file))?;
    let before = before.unwrap_or_default();
    let after = with_key(&before, key, value);
    if after == before {
        Ok(())
    } else {
        ecconfigd_base::files::replace(file, &after, 0o644, None).map_err(Error::file(file))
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
