//! Writing a body to the spool while it is received.

use std::io::Write;
use std::path::Path;

use bytes::Bytes;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_repository::{self as repository, Spool, SpoolWriter};

/// Bytes of a body that are kept in memory even if the disk takes nothing: the commands of a push,
/// unless it is of a hundred branches. They are needed to tell git of the failure.
const BEGINNING: usize = 16 << 10;

/// A body on its way into a [`Spool`]. When the disk fails or the body is refused, its beginning and
/// the reason are kept, and the rest is thrown away.
pub(crate) struct BodySpooler {
    writer: Result<SpoolWriter, Error>,
    beginning: Bytes,
}

impl BodySpooler {
    /// Files are made in `spool_dir`.
    pub(crate) fn new(spool_dir: &Path) -> Self {
        Self { writer: Ok(SpoolWriter::new(spool_dir)), beginning: Bytes::new() }
    }

    /// Adds the next piece.
    ///
    /// # Errors
    /// [`Error::Busy`] if too much is being written already. Failures of the disk come with
    /// [`BodySpooler::finish`].
    pub(crate) async fn add(
        mut self,
        data: Bytes,
        app: &App,
        caller: &Caller,
    ) -> Result<Self, Error> {
        if self.beginning.is_empty() {
            self.beginning = Bytes::copy_from_slice(&data[..data.len().min(BEGINNING)]);
        }
        let Ok(mut writer) = self.writer else { return Ok(self) };
        let cannot_block = writer.stays_in_memory(data.len());
        let write = move || writer.write_all(&data).map(|()| writer);
        let written = match cannot_block {
            true => write(),
            // Counted until it ends, as the piece stays in memory even if the client has gone.
            false => app.pools.writes.run(caller.client, write).await?,
        };
        let written = written.map_err(|failure| repository::Error::from(failure).into());
        Ok(Self { writer: written, ..self })
    }

    /// Refuses the body if it has more than `limit` bytes.
    pub(crate) fn check_length(self, length: u64, limit: u64) -> Self {
        let Self { writer, beginning } = self;
        let writer = match writer {
            Ok(full) if length > limit => {
                // The disk needs a while to free a large file.
                tokio::task::spawn_blocking(move || drop(full));
                Err(Error::TooLarge(limit))
            }
            other => other,
        };
        Self { writer, beginning }
    }

    /// Bytes of the body that are in memory.
    pub(crate) fn in_memory(&self) -> usize {
        self.writer.as_ref().map_or(0, SpoolWriter::in_memory) + self.beginning.len()
    }

    /// The whole body; or its beginning, and why the rest is missing.
    pub(crate) fn finish(self) -> (Spool, Option<Error>) {
        let finish = |writer: SpoolWriter| Ok(writer.finish().map_err(repository::Error::from)?);
        match self.writer.and_then(finish) {
            Ok(spool) => (spool, None),
            Err(failure) => (Spool::Memory(self.beginning), Some(failure)),
        }
    }
}
