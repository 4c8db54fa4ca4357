//! create_ssl_cert, which creates a self-signed certificate: see [`ecconfigd_tls::create_ssl_cert`].

use std::process::ExitCode;

fn main() -> ExitCode {
    ecconfigd_base::version::init(env!("ECCONFIGD_VERSION"));
    ecconfigd_tls::create_ssl_cert::main()
}
