//! The variables that configure this node.

use std::cell::RefCell;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::Environment;

use crate::Error;

/// The prefix of the variables that configure eccfg.
const OWN_PREFIX: &str = "ECCFG_";

/// The `environment` file as it was last read.
struct EnvironmentFile {
    parsed: Environment,
    /// See [`Environment::doubtful_line`].
    doubtful: Option<(usize, String)>,
}

/// The process environment, and the `environment` file, which is read on first use.
#[derive(Default)]
pub struct NodeEnvironment {
    file: RefCell<Option<EnvironmentFile>>,
}

impl NodeEnvironment {
    /// Looks up `name` in the process environment, and then in the file. If the file has an invalid line that may
    /// set an `ECCFG_` variable, looking up any of those there fails, because a check could otherwise be skipped
    /// unnoticed.
    pub(crate) fn variable(&self, layout: &Layout, name: &str) -> Result<Option<String>, Error> {
        if let Ok(value) = std::env::var(name) {
            return Ok(Some(value));
        }
        let file = layout.environment();
        let mut cached = self.file.borrow_mut();
        let EnvironmentFile { parsed, doubtful } = match &mut *cached {
            Some(environment) => environment,
            None => {
                let parsed = Environment::read(&file).map_err(Error::file(&file))?;
                cached
                    .insert(EnvironmentFile { doubtful: parsed.doubtful_line(OWN_PREFIX), parsed })
            }
        };
        match doubtful.clone().filter(|_| name.starts_with(OWN_PREFIX)) {
            Some((line, problem)) => Err(Error::InvalidEnvironment { file, line, problem }),
            None => Ok(parsed.variables.get(name).cloned()),
        }
    }

    /// See [`Environment::opaque_line`]. `None` until the file has been read.
    pub(crate) fn opaque_line(&self) -> Option<usize> {
        self.file.borrow().as_ref()?.parsed.opaque_line()
    }

    pub(crate) fn discard(&self) {
        self.file.take();
    }
}
