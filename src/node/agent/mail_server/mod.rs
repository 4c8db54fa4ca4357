//! Runs the mail server's commands.
//!
//! | file | content |
//! |---|---|
//! | `shell` | runs one command, and redacts its output |
//! | `console` | Momentum's console, and what it has answered |
//! | `services` | the commands of Postfix and other services, which the helper runs as root |
//! | `check` | the configuration check |
//! | `reload`, `restart` | has the mail server load the files, and tracks what needs a restart |
//! | `loaded` | what it has loaded, which decides what has to follow a reload |
//! | `duravip` | the announcement after a change of bindings |
//! | `confirm` | the health check, and the trial of a new configuration |
//! | `traffic` | the counters |

pub mod check;
pub mod confirm;
pub mod console;
pub mod duravip;
pub mod loaded;
pub mod reload;
pub mod restart;
pub mod services;
pub mod shell;
pub mod traffic;
