//! The real programs as processes: started in a folder, asked over their sockets, killed without warning.
//!
//! [`Process`] is one of them, whatever it is; [`Relay`] and [`Daemon`] know when theirs is ready and start it again where
//! it was. [`Directory`] is a relay with its account service, and [`OpenCode`] a service that the daemon calls. [`Ipc`] is a client
//! of a daemon that blocks, for tests that read like a story. [`Terminal`] runs one in a pseudo-terminal. [`Spine`] is a tau
//! spine, and [`TauPeer`] writes to it. A process ends with its value.

mod daemon;
mod directory;
mod ipc;
mod opencode;
mod process;
mod relay;
mod tau;
mod terminal;

pub use daemon::Daemon;
pub use directory::Directory;
pub use ipc::{Ipc, Refused};
pub use opencode::{Answer, OpenCode, WakeCall};
pub use process::Process;
pub use relay::Relay;
pub use tau::{Http, Response, Spine, TauPeer};
pub use terminal::Terminal;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use messaging_programs::Program;

/// Why a run could not go on.
pub type Problem = Box<dyn std::error::Error + Send + Sync>;

/// Long enough for any machine; whatever needs it has failed.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// How often something is looked at that does not tell by itself.
const POLL: Duration = Duration::from_millis(5);

/// Runs the real program whose name this executable was called by; none under any other name. So a tool starts itself as the
/// programs that it tries, and needs nothing else built.
#[must_use]
pub fn stand_in(arguments: &[OsString]) -> Option<ExitCode> {
    let name = Path::new(arguments.first()?).file_name()?.to_string_lossy();
    name.starts_with("messaging")
        .then(|| messaging_programs::main(Program::CommandLine, arguments.to_vec()))
}

/// Looks until there is something to see.
///
/// Errors: `what` never came within `patience`; what the look itself meets.
pub fn until<T>(
    what: &str,
    patience: Duration,
    mut look: impl FnMut() -> Result<Option<T>, Problem>,
) -> Result<T, Problem> {
    let end = Instant::now() + patience;
    loop {
        if let Some(seen) = look()? {
            return Ok(seen);
        }
        if Instant::now() >= end {
            return Err(format!("{what}: not within {} s", patience.as_secs()).into());
        }
        std::thread::sleep(POLL);
    }
}
