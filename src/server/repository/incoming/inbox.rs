//! The inbox stores the packs that replicated log entries refer to. A pack arrives before its entry is proposed, and
//! stays until the entry is purged from the log, so that lagging members can fetch it.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ecconfigd_base::files::{if_present, sync_dir};
use parking_lot::Mutex;

use crate::repair::corruption::is_corrupt;
use crate::segments::ensure_dir;
use crate::{Error, PushedPack, Quarantine};

/// The inbox directory. It is next to the repositories so that packs can be hard-linked instead of copied.
const DIR: &str = ".inbox";
/// How long to keep an unreferenced pack, whose log entry may not have arrived yet.
const MAX_UNREFERENCED_AGE: Duration = Duration::from_secs(60 * 60);

/// A directory of `NAME-OBJECTS-LENGTH.pack` files and their indexes. The file name records which part of the pack was
/// pushed. The index is written first.
pub struct Inbox {
    dir: PathBuf,
    /// Caches the directory listing by pack name, because listing thousands of files is slow.
    known: Mutex<HashMap<String, PushedPack>>,
}

impl Inbox {
    /// The inbox in the `repositories` directory. Its directory is created with the first pack.
    pub fn new(repositories: &Path) -> Self {
        Self { dir: repositories.join(DIR), known: Mutex::default() }
    }

    /// Stores a quarantined pack. Idempotent. The pack is durable once [`Inbox::sync`] returns.
    pub fn store(&self, quarantine: &Quarantine) -> Result<(), Error> {
        let Some(pushed) = quarantine.pushed() else { return Ok(()) };
        // The pack's name is what marks it as present, so it must come after both the content and the index.
        quarantine.sync()?;
        if !self.dir.exists() {
            ensure_dir(&self.dir)?;
            sync_dir(self.repositories())?;
        }
        for extension in ["idx", "pack"] {
            let target = self.file(pushed, extension);
            match fs::hard_link(quarantine.file(extension), &target) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                    return Err(error.into());
                }
                _ => {}
            }
        }
        self.known.lock().insert(pushed.pack.clone(), pushed.clone());
        Ok(())
    }

    /// Makes all stored packs durable.
    pub fn sync(&self) -> io::Result<()> {
        sync_dir(&self.dir)
    }

    /// Receives a pack from another member and stores it durably. Returns the quarantine to the caller, because
    /// dropping it deletes files and can block for as long as the transfer did.
    ///
    /// # Errors
    /// [`Error::BadPack`] if the content does not match the name, or another error if the pack cannot be read or
    /// written.
    pub fn receive(&self, pushed: &PushedPack, input: impl BufRead) -> Result<Quarantine, Error> {
        let quarantine = Quarantine::receive_standalone(self.repositories(), input)?;
        if quarantine.pack() != Some(&pushed.pack) {
            return Err(Error::BadPack(format!(
                "corrupt pack: the data received from another member does not match checksum {}",
                pushed.pack
            )));
        }
        let quarantine = quarantine.with_pushed_part(pushed.clone());
        self.store(&quarantine)?;
        self.sync()?;
        Ok(quarantine)
    }

    fn repositories(&self) -> &Path {
        self.dir.parent().expect("the inbox is in the repositories directory")
    }

    /// The pack with this name, if the inbox has it.
    pub fn find(&self, pack: &str) -> Option<Quarantine> {
        let known = self.known.lock().get(pack).cloned();
        if let Some(found) = known.and_then(|pushed| self.if_stored(pushed)) {
            return Some(found);
        }

        let all = self.list().ok()?;
        let listed = all.iter().find(|pushed| pushed.pack == pack).cloned();
        *self.known.lock() = all.into_iter().map(|pushed| (pushed.pack.clone(), pushed)).collect();
        self.if_stored(listed?)
    }

    fn if_stored(&self, pushed: PushedPack) -> Option<Quarantine> {
        let found = Quarantine::stored_in_inbox(self.dir.join(stem(&pushed)), pushed);
        found.file("pack").exists().then_some(found)
    }

    fn file(&self, pushed: &PushedPack, extension: &str) -> PathBuf {
        self.dir.join(format!("{}.{extension}", stem(pushed)))
    }

    /// Opens a pack to send it to another member. Also returns which part of it was pushed.
    pub fn open_pack(&self, pack: &str) -> Option<(PushedPack, File)> {
        let quarantine = self.find(pack)?;
        let file = File::open(quarantine.file("pack")).ok()?;
        Some((quarantine.pushed()?.clone(), file))
    }

    /// Verifies the checksums of a pack and its index, and removes both if either is corrupt.
    pub fn remove_if_corrupt(&self, pack: &str) -> io::Result<()> {
        let Some(found) = self.find(pack) else { return Ok(()) };
        let index = found.file("idx");
        let is_unusable =
            !index.exists() || is_corrupt(&index)? || is_corrupt(&found.file("pack"))?;
        if is_unusable && let Some(pushed) = found.pushed() {
            self.remove_pack(pushed)?;
        }
        Ok(())
    }

    /// Verifies the checksum of a pack, if the inbox has it, and rebuilds its index if that is missing or corrupt. This is
    /// for a pack that cannot be fetched again.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the pack itself is corrupt, or another error if a file cannot be read or written.
    pub fn verify(&self, pack: &str) -> Result<(), Error> {
        // `find` takes an unreadable directory for an empty one.
        let Some(pushed) = self.list()?.into_iter().find(|pushed| pushed.pack == pack) else {
            return Ok(());
        };
        let file = |extension| self.file(&pushed, extension);
        if is_corrupt(&file("pack"))? {
            return Err(Error::Corrupt(format!("{} has a wrong checksum", file("pack").display())));
        }
        if file("idx").exists() && !is_corrupt(&file("idx"))? {
            return Ok(());
        }
        // `store` would keep an existing index.
        if_present(fs::remove_file(file("idx")))?;
        self.receive(&pushed, BufReader::new(File::open(file("pack"))?)).map(drop)
    }

    /// Whether the inbox is empty. Returns false if it cannot be listed.
    pub fn is_empty(&self) -> bool {
        self.list().is_ok_and(|packs| packs.is_empty())
    }

    /// Removes the packs that the log no longer refers to.
    pub fn remove_unreferenced(&self, is_unreferenced: impl Fn(&str) -> bool) -> io::Result<()> {
        let unreferenced = self.list()?.into_iter().filter(|pushed| is_unreferenced(&pushed.pack));
        for pushed in unreferenced {
            self.remove_pack(&pushed)?;
        }
        Ok(())
    }

    /// Removes packs whose log entry has not arrived in time.
    pub fn remove_expired(&self, is_referenced: impl Fn(&str) -> bool) -> io::Result<()> {
        for pushed in self.list()? {
            let path = self.file(&pushed, "pack");
            let age = SystemTime::now().duration_since(fs::metadata(path)?.modified()?);
            if age.is_ok_and(|age| age > MAX_UNREFERENCED_AGE) && !is_referenced(&pushed.pack) {
                self.remove_pack(&pushed)?;
            }
        }
        Ok(())
    }

    fn remove_pack(&self, pushed: &PushedPack) -> io::Result<()> {
        self.known.lock().remove(&pushed.pack);
        // The pack goes first, so that it is never listed without its index.
        for extension in ["pack", "idx"] {
            if_present(fs::remove_file(self.file(pushed, extension)))?;
        }
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<PushedPack>> {
        let entries = if_present(fs::read_dir(&self.dir))?.into_iter().flatten();
        let names = entries.map(|entry| Ok(entry?.file_name()));
        let names: Vec<_> = names.collect::<io::Result<_>>()?;
        Ok(names
            .iter()
            .filter_map(|name| parse_stem(name.to_str()?.strip_suffix(".pack")?))
            .collect())
    }
}

fn stem(PushedPack { pack, objects, length }: &PushedPack) -> String {
    format!("{pack}-{objects}-{length}")
}

fn parse_stem(stem: &str) -> Option<PushedPack> {
    let mut parts = stem.split('-');
    let pack = parts.next()?;
    let objects = parts.next()?;
    let length = parts.next()?;
    Some(PushedPack {
        pack: pack.to_owned(),
        objects: objects.parse().ok()?,
        length: length.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;
    use crate::InlinePack;

    /// A pack with one blob.
    fn pack(dir: &Path) -> (PushedPack, Vec<u8>) {
        let repository = git2::Repository::init_bare(dir.join("from")).unwrap();
        let mut builder = repository.packbuilder().unwrap();
        builder.insert_object(repository.blob(b"content").unwrap(), None).unwrap();
        let mut content = git2::Buf::new();
        builder.write_buf(&mut content).unwrap();
        let received = Quarantine::receive_standalone(dir, &content[..]).unwrap();
        (received.pushed().unwrap().clone(), content.to_vec())
    }

    /// The proposing member can send a pack while this member is already fetching it.
    #[test]
    fn pack_received_concurrently_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let (pushed, content) = pack(dir.path());
        let inbox = Inbox::new(dir.path());
        for _ in 0..20 {
            thread::scope(|scope| {
                for _ in 0..4 {
                    scope.spawn(|| inbox.receive(&pushed, &content[..]).unwrap());
                }
            });
            assert!(inbox.find(&pushed.pack).is_some());
            inbox.remove_unreferenced(|pack| pack == pushed.pack).unwrap();
            assert!(inbox.find(&pushed.pack).is_none());
        }
    }

    #[test]
    fn file_name_records_the_pushed_part() {
        let pushed = PushedPack { pack: "ab".repeat(20), objects: 3, length: 700 };
        let again = parse_stem(&stem(&pushed)).unwrap();
        assert_eq!((again.pack, again.objects, again.length), (pushed.pack, 3, 700));
        assert!(parse_stem("pushed").is_none() && parse_stem("a-b-c").is_none());
    }

    /// A power loss can leave empty files.
    #[test]
    fn publishing_replaces_an_empty_pack_file() {
        let dir = tempfile::tempdir().unwrap();
        let (pushed, content) = pack(dir.path());
        let inbox = Inbox::new(dir.path());
        let received = Quarantine::receive_standalone(dir.path(), &content[..]).unwrap();
        let inline_pack = InlinePack::of(&received).unwrap().unwrap();
        let objects = dir.path().join("objects");
        fs::create_dir_all(objects.join("pack")).unwrap();
        let files = ["pack", "idx"]
            .map(|extension| objects.join(format!("pack/pack-{}.{extension}", pushed.pack)));
        inbox.store(&received).unwrap();
        let inline = Quarantine::from_inline(&inline_pack, &pushed.pack).unwrap();
        for quarantine in [inbox.find(&pushed.pack).unwrap(), inline] {
            files.iter().for_each(|file| drop(fs::remove_file(file)));
            files.iter().for_each(|file| fs::write(file, "").unwrap());
            quarantine.publish(&objects).unwrap();
            assert!(files.iter().all(|file| fs::metadata(file).unwrap().len() > 0));
        }
        let left = fs::read_dir(&objects).unwrap().count();
        assert_eq!(left, 1);
    }
}
