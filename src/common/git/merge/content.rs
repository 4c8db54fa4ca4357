//! Merges the content and the mode of one file.

use git2::{Error, FileFavor, MergeFileOptions, Oid, Repository};
use parking_lot::Mutex;

use super::MergeStrategy;
use super::adjacent::merge_adjacent;
use crate::lines::read_comparable;
use crate::tree_files::{FILE, FileVersion, index_entry};

/// The length of git's conflict markers, in characters.
pub const MARKER_SIZE: u16 = 7;

/// Merges a file that exists on both sides, and possibly in their common ancestor. Also returns whether the merge was
/// clean. On a conflict, text files get markers of the given size, and links, binary files and those that are too
/// large to compare keep the local version.
pub fn merge_versions(
    repository: &Repository,
    base: Option<FileVersion>,
    local: FileVersion,
    upstream: FileVersion,
    strategy: MergeStrategy,
    marker_size: u16,
) -> Result<(FileVersion, bool), Error> {
    let (mode, is_clean) = merge_modes(base, local, upstream);
    let base_id = base.map(|base| base.id);
    if local.id == upstream.id || base_id == Some(upstream.id) {
        return Ok((FileVersion { id: local.id, mode }, is_clean));
    }
    if base_id == Some(local.id) {
        return Ok((FileVersion { id: upstream.id, mode }, is_clean));
    }
    // A link has no lines in common with a regular file, so treat both sides as new if the type has changed.
    let base = base.filter(|base| base.is_link() == local.is_link());
    for version in [base, Some(local), Some(upstream)].into_iter().flatten() {
        if version.is_link() || is_opaque(repository, version)? {
            let (id, is_chosen) = match strategy {
                MergeStrategy::Mine => (local.id, true),
                MergeStrategy::Theirs => (upstream.id, true),
                MergeStrategy::Abort | MergeStrategy::Manual => (local.id, false),
            };
            return Ok((FileVersion { id, mode }, is_clean && is_chosen));
        }
    }
    let (id, is_merged) = merge_lines(repository, base, local, upstream, strategy, marker_size)?;
    Ok((FileVersion { id, mode }, is_clean && is_merged))
}

fn merge_modes(
    base: Option<FileVersion>,
    local: FileVersion,
    upstream: FileVersion,
) -> (u32, bool) {
    let base = base.map(|base| base.mode);
    if local.mode == upstream.mode || base == Some(local.mode) {
        (upstream.mode, true)
    } else {
        (local.mode, base == Some(upstream.mode))
    }
}

/// Whether a file is too large to compare, or binary by git's heuristic: a NUL byte near the start.
fn is_opaque(repository: &Repository, version: FileVersion) -> Result<bool, git2::Error> {
    const EXAMINED_BYTES: usize = 8000;
    let Some(blob) = read_comparable(repository, version.id)? else { return Ok(true) };
    Ok(blob.content().iter().take(EXAMINED_BYTES).any(|&byte| byte == 0))
}

fn merge_lines(
    repository: &Repository,
    base: Option<FileVersion>,
    local: FileVersion,
    upstream: FileVersion,
    strategy: MergeStrategy,
    marker_size: u16,
) -> Result<(Oid, bool), Error> {
    /// Merging the largest files takes many times their size in memory.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _guard = ONE_AT_A_TIME.lock();
    let mut options = MergeFileOptions::new();
    options
        .ancestor_label("base")?
        .our_label("local")?
        .their_label("upstream")?
        .marker_size(marker_size)
        .style_diff3(base.is_some());
    let empty = FileVersion { id: repository.blob(b"")?, mode: FILE };
    let versions = [base.unwrap_or(empty), local, upstream];
    let [base, ours, theirs] = versions.map(|version| index_entry(b"file".to_vec(), version, 0));
    let merge = |options: &mut MergeFileOptions| {
        repository.merge_file_from_index(&base, &ours, &theirs, Some(options))
    };

    let mut merged = merge(&mut options)?;
    if !merged.is_automergeable() {
        let [base, local, upstream] = versions.map(|version| repository.find_blob(version.id));
        if let Some(text) =
            merge_adjacent([base?.content(), local?.content(), upstream?.content()])?
        {
            return Ok((repository.blob(&text)?, true));
        }
        match strategy {
            MergeStrategy::Mine => merged = merge(options.favor(FileFavor::Ours))?,
            MergeStrategy::Theirs => merged = merge(options.favor(FileFavor::Theirs))?,
            MergeStrategy::Abort | MergeStrategy::Manual => {}
        }
    }
    Ok((repository.blob(merged.content())?, merged.is_automergeable()))
}

/// Merges one file's content, or returns `None` if the changes conflict or it is not a text file. `versions` are the
/// ancestor, local and upstream versions. The result has the local mode.
pub fn merge_file(
    repository: &Repository,
    versions: [FileVersion; 3],
) -> Result<Option<FileVersion>, Error> {
    if versions.into_iter().any(FileVersion::is_link) {
        return Ok(None);
    }
    let [base, local, upstream] = versions;
    let (merged, is_clean) =
        merge_versions(repository, Some(base), local, upstream, MergeStrategy::Abort, MARKER_SIZE)?;
    Ok(is_clean.then_some(FileVersion { mode: local.mode, ..merged }))
}
