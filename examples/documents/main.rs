//! Generates manual pages and shell completions from the command-line definitions.
//!
//! `cargo run --example documents -- DIRECTORY`

mod commands;
mod page;

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use clap_complete::env::{Bash, EnvCompleter, Fish, Zsh};
use clap_complete::{Shell, generate};
use ecconfigd_eccfg::COMPLETION_VARIABLE;

/// The installed path of eccfg, which the shell runs to get completions.
const ECCFG: &str = "/opt/msys/ecelerity/bin/eccfg";
/// zsh autoloads the file on first use, so that call must also run the completer.
const ZSH_FIRST_CALL: &str =
    "[ \"${funcstack[1]}\" = _eccfg ] && _clap_dynamic_completer_eccfg \"$@\"\n";

fn main() -> io::Result<()> {
    let usage = "usage: documents DIRECTORY";
    let directory = env::args_os().nth(1).map(PathBuf::from).ok_or(io::Error::other(usage))?;
    pages(&directory.join("man"))?;
    completions(&directory.join("completions"))
}

fn pages(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for (command, handwritten) in commands::all() {
        let name = format!("{}.8", command.get_name());
        fs::write(directory.join(name), page::page(command, handwritten)?)?;
    }
    Ok(())
}

/// Writes one directory per shell, with the file names that the shell expects.
fn completions(directory: &Path) -> io::Result<()> {
    for (mut command, _) in commands::all() {
        let name = command.get_name().to_owned();
        let files = [
            (Shell::Bash, format!("bash/{name}")),
            (Shell::Fish, format!("fish/{name}.fish")),
            (Shell::Zsh, format!("zsh/_{name}")),
        ];
        for (shell, file) in files {
            let path = directory.join(file);
            fs::create_dir_all(path.parent().expect("each shell has a directory"))?;
            match name.as_str() {
                "eccfg" => fs::write(path, dynamic_completion_script(shell)?)?,
                _ => generate(shell, &mut command, &name, &mut fs::File::create(path)?),
            }
        }
    }
    Ok(())
}

/// A script that makes the shell run eccfg for completions.
fn dynamic_completion_script(shell: Shell) -> io::Result<Vec<u8>> {
    let completer: &dyn EnvCompleter = match shell {
        Shell::Fish => &Fish,
        Shell::Zsh => &Zsh,
        _ => &Bash,
    };
    let mut script = Vec::new();
    completer.write_registration(COMPLETION_VARIABLE, "eccfg", "eccfg", ECCFG, &mut script)?;
    if shell == Shell::Zsh {
        script.extend_from_slice(ZSH_FIRST_CALL.as_bytes());
    }
    Ok(script)
}
