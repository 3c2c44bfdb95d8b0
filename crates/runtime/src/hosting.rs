//! The settings and files of the relay that a home hosts. The command line writes them, and the daemon runs the relay.
//! Spec: §7 "TLS"

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use messaging_core::ids::{MachineId, RelayUrl};
use serde::{Deserialize, Serialize};

use crate::files;

/// The limit on stored files, in bytes.
pub const FILE_BYTES: u64 = 10 << 30;
/// The limit on queued mail, in bytes.
pub const QUEUE_BYTES: u64 = 1 << 30;
const STOPPED: &str = "relay/stopped.json";

/// The content of `relay/host.json`, which exists while the home hosts a relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hosting {
    /// The URL that members connect to.
    pub relay: RelayUrl,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The only device that may create a team there.
    pub founder: MachineId,
}

impl Hosting {
    /// Reads a home's settings; `None` if it hosts nothing.
    #[must_use]
    pub fn read(home: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(home.join("relay/host.json")).ok()?).ok()
    }

    /// Reads the settings from when the home last hosted a relay, if its team is still at `relay`.
    #[must_use]
    pub fn stopped(home: &Path, relay: Option<&RelayUrl>) -> Option<Self> {
        let stopped: Self =
            serde_json::from_slice(&std::fs::read(home.join(STOPPED)).ok()?).ok()?;
        (Some(&stopped.relay) == relay).then_some(stopped)
    }

    /// Writes a home's settings. Given `None`, moves the existing settings aside instead. The
    /// relay's key and data are kept.
    pub fn write(home: &Path, hosting: Option<&Self>) -> io::Result<()> {
        let path = home.join("relay/host.json");
        let Some(hosting) = hosting else { return files::rename(path, home.join(STOPPED)) };
        files::create_private_folders(files::folder_of(&path))?;
        files::replace(&path, &serde_json::to_vec_pretty(hosting)?)
    }

    /// Returns the path of the certificate that the relay writes.
    #[must_use]
    pub fn certificate(home: &Path) -> PathBuf {
        home.join("relay/relay.db-tls.crt")
    }

    /// Returns the path of the relay's log, which has the warnings since its last start.
    #[must_use]
    pub fn log(home: &Path) -> PathBuf {
        home.join("relay/relay.log")
    }

    /// Returns the arguments of `messaging-relay`.
    #[must_use]
    pub fn arguments(&self, home: &Path) -> Vec<OsString> {
        let options = [
            "--tls-self-signed".to_owned(),
            "--log-level=warn".to_owned(),
            format!("--listen={}", self.listen),
            format!("--relay-id={}", self.relay),
            format!("--genesis-allow={}", self.founder),
            format!("--file-bytes={FILE_BYTES}"),
            format!("--file-bytes-per-team={FILE_BYTES}"),
            format!("--file-bytes-per-device={}", FILE_BYTES / 2),
            format!("--queue-bytes={QUEUE_BYTES}"),
            "--db".to_owned(),
        ];
        options
            .into_iter()
            .map(OsString::from)
            .chain([home.join("relay/relay.db").into()])
            .collect()
    }
}
