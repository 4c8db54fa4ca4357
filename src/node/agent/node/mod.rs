//! What the agent knows about this node.
//!
//! | file | content |
//! |---|---|
//! | `identity` | its key and its registered name |
//! | `environment` | the variables that configure it |
//! | `live_files` | the files that its mail server reads |
//! | `moment` | its time since boot |
//! | `ports` | the ports that it listens on |
//! | `profile` | its search path and main file |
//! | `settings` | the cluster's settings, from the history of its working copy |
//! | `site`, `changed_options` | its committed configuration: the listeners, and the changes that need a restart |

pub mod changed_options;
pub mod environment;
pub mod identity;
pub mod live_files;
pub mod moment;
pub mod ports;
pub mod profile;
pub mod settings;
pub mod site;
