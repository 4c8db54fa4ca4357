//! ecconfigd, the configuration server: see [`ecconfigd::daemon`].

use std::process::ExitCode;

fn main() -> ExitCode {
    ecconfigd_base::version::init(env!("ECCONFIGD_VERSION"));
    ecconfigd::daemon::main()
}
