//! The package's descriptions of services, for programs that were built from the sources and installed without it.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;

use crate::Error;

macro_rules! packaged {
    ($($name:literal),*) => {
        [$(($name, include_str!(concat!("../../../../../packaging/services/", $name)))),*]
    };
}

const FILES: [(&str, &str); 7] = packaged!(
    "momentum.conf",
    "opendkim-keys",
    "opendkim.conf",
    "postfix-count.awk",
    "postfix-service",
    "postfix.conf",
    "rspamd.conf"
);

/// Writes those of the package's descriptions and scripts that are missing. Requires root.
pub(super) fn install_missing(layout: &Layout) -> Result<(), Error> {
    let directory = layout.packaged_services();
    DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(&directory)
        .map_err(Error::file(&directory))?;
    for (name, content) in FILES {
        let path = directory.join(name);
        let mode = if content.starts_with("#!") { 0o755 } else { 0o644 };
        if !path.exists() {
            files::replace(&path, content, mode, None).map_err(Error::file(&path))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_packaged_file_is_compiled_in() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../packaging/services");
        let entries = std::fs::read_dir(directory).unwrap();
        let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name()));
        names.sort();
        assert_eq!(names, FILES.map(|(name, _)| name));
    }
}
