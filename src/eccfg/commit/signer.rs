//! Signs commits with a person's SSH key, through ssh-keygen(1): it knows agents, passphrases and hardware keys.

use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ecconfigd_git::commit_signature::NAMESPACE;

use crate::Error;
use crate::login::password::PASSWORD_VARIABLE;

/// The variable with the file of the key, in place of `--signing-key`.
const VARIABLE: &str = "ECCFG_SIGNING_KEY";
/// Signs each text that comes behind a line with its length, and ends at the first failure.
const SCRIPT: &str = r#"while read -r length; do head -c "$length" | ssh-keygen -q -Y sign -n "$1" -f "$2" || exit; done"#;
/// The last line of a signature.
const END: &str = "-----END SSH SIGNATURE-----\n";

/// A process of the person who has called eccfg, which waits until there is something to sign.
pub struct Signer {
    process: Child,
    key: PathBuf,
}

impl Signer {
    /// Starts one if a key is named, here or in the environment. Must be called while eccfg still runs as the person:
    /// the service's user can read neither root's key nor reach root's agent.
    ///
    /// # Errors
    /// [`Error::File`] if there is no such file.
    pub fn start(key: Option<&Path>) -> Result<Option<Self>, Error> {
        let of_environment = std::env::var_os(VARIABLE).filter(|path| !path.is_empty());
        let Some(key) = key.or(of_environment.as_ref().map(Path::new)) else { return Ok(None) };
        let key =
            key.metadata().and_then(|_| std::path::absolute(key)).map_err(Error::file(key))?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "eccfg", NAMESPACE]).arg(&key).current_dir("/");
        shell.env_remove(PASSWORD_VARIABLE).stdin(Stdio::piped()).stdout(Stdio::piped());
        Ok(Some(Self { process: shell.spawn().map_err(Error::file("/bin/sh".as_ref()))?, key }))
    }

    /// The signature of a commit, as its header `gpgsig` has it.
    ///
    /// # Errors
    /// [`Error::Refused`] if ssh-keygen fails, which has told why.
    pub fn sign(&mut self, commit: &str) -> Result<String, Error> {
        self.exchange(commit).map_err(|_| {
            let key = self.key.display();
            Error::refused(
                format!("nothing was committed, because ssh-keygen could not sign with {key}"),
                [],
            )
        })
    }

    fn exchange(&mut self, commit: &str) -> io::Result<String> {
        let Child { stdin, stdout, .. } = &mut self.process;
        let (input, output) = stdin.as_mut().zip(stdout.as_mut()).expect("both are pipes");
        write!(input, "{}\n{commit}", commit.len())?;
        let (mut output, mut signature) = (BufReader::new(output), String::new());
        while !signature.ends_with(END) {
            if output.read_line(&mut signature)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(signature.trim_end().to_owned())
    }
}

impl Drop for Signer {
    fn drop(&mut self) {
        // This closes its input first, with which it ends.
        let _ = self.process.wait();
    }
}
