//! Signs commits with the user's SSH key. ssh-keygen(1) does the work: it handles agents, passphrases and hardware.

use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ecconfigd_client::{PASSWORD_VARIABLE, TOKEN_VARIABLE};
use ecconfigd_git::commit_signature::NAMESPACE;

use crate::Error;

/// Names the key file if `--signing-key` is not given.
const VARIABLE: &str = "ECCFG_SIGNING_KEY";
/// Signs each length-prefixed text on standard input, and exits at the first failure.
const SCRIPT: &str = r#"while read -r length; do head -c "$length" | ssh-keygen -q -Y sign -n "$1" -f "$2" || exit; done"#;
/// The last line of a signature.
const END: &str = "-----END SSH SIGNATURE-----\n";

/// A helper process that runs as the caller and signs commits on request.
pub struct Signer {
    process: Child,
    key: PathBuf,
}

impl Signer {
    /// Starts the helper if a key is given here or in the environment. Must be called before dropping privileges,
    /// because the service user can neither read root's key nor reach root's agent.
    ///
    /// # Errors
    /// [`Error::File`] if the key file does not exist.
    pub fn start(key: Option<&Path>) -> Result<Option<Self>, Error> {
        let from_environment = std::env::var_os(VARIABLE).filter(|path| !path.is_empty());
        let Some(key) = key.or(from_environment.as_ref().map(Path::new)) else { return Ok(None) };
        let key =
            key.metadata().and_then(|_| std::path::absolute(key)).map_err(Error::file(key))?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT, "eccfg", NAMESPACE]).arg(&key).current_dir("/");
        shell
            .env_remove(PASSWORD_VARIABLE)
            .env_remove(TOKEN_VARIABLE)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        if !io::stdin().is_terminal() && std::env::var_os("SSH_ASKPASS_REQUIRE").is_none() {
            // Otherwise ssh-keygen asks for a passphrase on /dev/tty. OpenSSH before 8.4 needs DISPLAY for this.
            shell.env("SSH_ASKPASS", "/bin/false").env("SSH_ASKPASS_REQUIRE", "force");
            shell.env("DISPLAY", "none");
        }
        Ok(Some(Self { process: shell.spawn().map_err(Error::file("/bin/sh".as_ref()))?, key }))
    }

    /// Returns the value for the commit's `gpgsig` header.
    ///
    /// # Errors
    /// [`Error::Refused`] if ssh-keygen fails. It prints the reason itself.
    pub fn sign(&mut self, commit: &str) -> Result<String, Error> {
        self.exchange(commit).map_err(|_| {
            let key = self.key.display();
            Error::refused(
                format!("commit aborted: ssh-keygen could not sign with {key}"),
                ["without a terminal, a key that has a passphrase must be in ssh-agent: pass \
                  its public key to --signing-key"],
            )
        })
    }

    /// Sends one commit to [`SCRIPT`], and reads its signature.
    fn exchange(&mut self, commit: &str) -> io::Result<String> {
        let Child { stdin, stdout, .. } = &mut self.process;
        let (input, output) =
            stdin.as_mut().zip(stdout.as_mut()).expect("stdin and stdout are piped");
        write!(input, "{}\n{commit}", commit.len())?;
        let mut output = BufReader::new(output);
        let mut signature = String::new();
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
        // `wait` closes the helper's input first, which makes it exit.
        let _ = self.process.wait();
    }
}
