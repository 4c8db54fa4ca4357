//! eccfg, the command on the nodes: see [`ecconfigd::node`].

use std::process::ExitCode;

fn main() -> ExitCode {
    ecconfigd_base::version::init(env!("ECCONFIGD_VERSION"));
    ecconfigd::node::main()
}
