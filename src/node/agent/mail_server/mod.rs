//! Runs the mail server's commands.
//!
//! | file | content |
//! |---|---|
//! | `shell` | runs one command, and redacts its output |
//! | `console` | Momentum's console, and what it has answered |
//! | `services` | the commands of Postfix and other services, which the helper runs as root |
//! | `check` | the configuration check |
//! | `daemons` | the commands of each daemon, and its load |
//! | `momentum` | the load of the mail server that reads the working copy |
//! | `reload`, `restart` | whether updates reload, the hook, and what needs a restart |
//! | `loaded` | what it has loaded, which decides what has to follow a reload |
//! | `duravip` | the announcement after a change of bindings |
//! | `health` | the health check, and the wait for it after a load |
//! | `traffic` | the counters |

pub mod check;
pub mod console;
pub mod daemons;
pub mod duravip;
pub mod health;
pub mod loaded;
mod momentum;
pub mod reload;
pub mod restart;
pub mod services;
pub mod shell;
pub mod traffic;
