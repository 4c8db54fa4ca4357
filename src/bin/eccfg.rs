//! eccfg, the command-line client for nodes: see [`ecconfigd_eccfg`].

use std::process::ExitCode;

fn main() -> ExitCode {
    ecconfigd_base::version::init(env!("ECCONFIGD_VERSION"));
    ecconfigd_eccfg::main()
}
