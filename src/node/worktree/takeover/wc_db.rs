//! Reads `.svn/wc.db`, which Subversion 1.7 and later use. The schema is in `libsvn_wc/wc-metadata.sql`.

use std::ops::RangeInclusive;
use std::path::Path;

use rusqlite::{Connection, OpenFlags, Row};

use super::{BaseFile, FileProperties, Pristine, SvnCheckout};

/// The formats of Subversion 1.7 to 1.15.
const FORMATS: RangeInclusive<u32> = 29..=32;

const ROOT: &str =
    "SELECT root || '/' || repos_path, revision FROM nodes JOIN repository ON id = repos_id
    WHERE local_relpath = '' AND op_depth = 0";
/// Layer 0 is the checked-out state, and the highest layer is what would be committed.
const FILES: &str = "SELECT local_relpath, op_depth, presence, revision, checksum,
    CAST(coalesce(actual_node.properties, nodes.properties) AS BLOB)
    FROM nodes LEFT JOIN actual_node USING (wc_id, local_relpath)
    WHERE kind IN ('file', 'symlink') AND file_external IS NULL ORDER BY op_depth";
const REVISION_COLUMN: usize = 3;
const CHECKSUM_COLUMN: usize = 4;
const PROPERTIES_COLUMN: usize = 5;

const SWITCHED: &str = "SELECT node.local_relpath FROM nodes AS node, nodes AS root
    WHERE root.local_relpath = '' AND root.op_depth = 0 AND node.op_depth = 0
    AND node.presence = 'normal' AND node.file_external IS NULL
    AND node.repos_path != trim(root.repos_path || '/' || node.local_relpath, '/') ORDER BY 1";
const CONFLICTS: &str = "SELECT local_relpath FROM actual_node
    WHERE coalesce(conflict_data, conflict_new, prop_reject, tree_conflict_data) IS NOT NULL";

pub(crate) fn read(metadata: &Path) -> Result<SvnCheckout, String> {
    let text = |error: rusqlite::Error| error.to_string();
    let database =
        Connection::open_with_flags(metadata.join("wc.db"), OpenFlags::SQLITE_OPEN_READ_ONLY)
            .map_err(text)?;
    let number = |query| database.query_row(query, [], |row| row.get::<_, u32>(0)).map_err(text);
    let format = number("PRAGMA user_version")?;
    if !FORMATS.contains(&format) {
        return Err(format!("unsupported format {format}"));
    }
    if number("SELECT count(*) FROM work_queue")? > 0 {
        return Err("an svn command is running or was interrupted".into());
    }
    checkout(&database, metadata).map_err(text)
}

fn checkout(database: &Connection, metadata: &Path) -> rusqlite::Result<SvnCheckout> {
    let (url, revision): (_, u32) = database.query_row(ROOT, [], |row| row.try_into())?;
    let paths = |query| -> rusqlite::Result<Vec<String>> {
        database.prepare(query)?.query_map([], |row| row.get(0))?.collect()
    };
    let conflicts = paths(CONFLICTS)?;
    let switched = paths(SWITCHED)?;
    let mut checkout = SvnCheckout {
        url,
        revision: revision as usize,
        conflicts,
        switched,
        ..SvnCheckout::default()
    };
    database
        .prepare(FILES)?
        .query_map([], |row| add_file(&mut checkout, row, metadata))?
        .collect::<Result<(), _>>()?;
    Ok(checkout)
}

fn add_file(checkout: &mut SvnCheckout, row: &Row<'_>, metadata: &Path) -> rusqlite::Result<()> {
    let (path, layer, presence): (String, u32, String) = row.try_into()?;
    let is_checked_out = layer == 0;
    if presence != "normal" {
        checkout.properties.remove(&path);
        if !is_checked_out {
            checkout.added.remove(&path);
            checkout.deleted.insert(path);
        }
        return Ok(());
    }

    let skel: Option<Vec<u8>> = row.get(PROPERTIES_COLUMN)?;
    checkout.properties.insert(path.clone(), FileProperties::from_skel(&skel.unwrap_or_default()));
    if !is_checked_out {
        checkout.deleted.remove(&path);
        checkout.added.insert(path);
        return Ok(());
    }

    let checksum: Option<String> = row.get(CHECKSUM_COLUMN)?;
    let pristine = checksum.map(|checksum| {
        let checksum = checksum.replace("$sha1$", "");
        let copy = metadata.join(format!("pristine/{checksum:.2}/{checksum}.svn-base"));
        Pristine { checksum, copy }
    });
    let revision: u32 = row.get(REVISION_COLUMN)?;
    checkout.files.insert(path, BaseFile { revision: revision as usize, pristine });
    Ok(())
}
