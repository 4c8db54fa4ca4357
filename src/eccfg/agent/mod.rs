//! The node agent: pulls a revision, checks it, has the mail server confirm it, reverts it if that fails, and
//! reports the result.

pub mod assignment;
pub mod check;
mod confirm;
mod context;
pub mod drift;
mod error;
mod event;
pub mod heads;
pub mod lock;
pub mod node;
pub mod preview;
mod probe;
pub mod pull;
pub mod redaction;
pub mod rejection;
pub mod reload;
pub mod report;
mod restart;
mod run;
pub mod secrets;
pub mod shell;
pub mod state;
mod traffic;
pub mod update;
pub mod watch;

pub use self::context::{AgentHost, Context, Login};
pub use self::error::Error;
pub use self::event::AgentEvent;
