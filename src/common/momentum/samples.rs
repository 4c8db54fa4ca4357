//! The packaged sample files, with which a new subcluster starts. They are nobody's configuration.
//!
//! A sample is recognized by its content, so an edit here makes the copies in existing repositories a site's own.

macro_rules! sample {
    ($file:literal) => {
        ($file, include_bytes!(concat!("../../../compat/sample-configs/default/", $file)))
    };
}

/// The name and the content of a sample.
pub type SampleFile = (&'static str, &'static [u8]);

/// The sample in `global`.
pub const GLOBAL_FILE: SampleFile = sample!("msgc_server.conf");

/// The samples in the directory `default` of all other subclusters.
pub const DEFAULT_FILES: &[SampleFile] = &[
    sample!("common.conf"),
    sample!("eccluster.conf"),
    sample!("ecelerity-cluster.conf"),
    sample!("ecelerity.conf"),
];

/// Whether a file is an unchanged sample.
pub fn is_sample(content: &[u8]) -> bool {
    DEFAULT_FILES.iter().chain([&GLOBAL_FILE]).any(|(_, sample)| *sample == content)
}
