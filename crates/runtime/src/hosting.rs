//! The settings and files of the relay that a home hosts. The command line writes them, and the daemon runs the relay.
//! Spec: §7 "TLS"

mod endpoint;
mod token;

use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use messaging_core::ids::{MachineId, RelayUrl};
use messaging_core::route::Rendezvous;
use messaging_core::{input, url};
use serde::{Deserialize, Serialize};

pub use self::endpoint::{EndpointFiles, EndpointStatus, RendezvousFailure};
pub use self::token::RendezvousToken;
use crate::files::{self, PathError};

/// The limit on stored files, in bytes.
pub const FILE_BYTES: u64 = 10 << 30;
/// The limit on queued mail, in bytes.
pub const QUEUE_BYTES: u64 = 1 << 30;
const SETTINGS: &str = "relay/host.json";
const STOPPED: &str = "relay/stopped.json";

/// The content of `relay/host.json`, which exists while the home hosts a relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostedRelayConfig {
    /// The URL that members connect to.
    pub relay: RelayUrl,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The only device that may create a team there.
    pub founder: MachineId,
    /// Whether the command line manages an entry of Tailscale Funnel for the relay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub funnel: bool,
    /// The servers through which members on other networks reach the relay. With them, `listen` may be `127.0.0.1:0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rendezvous: Option<Rendezvous>,
}

impl HostedRelayConfig {
    /// Reads a home's settings; `None` if it hosts nothing.
    #[must_use]
    pub fn read(home: &Path) -> Option<Self> {
        Self::read_file(&home.join(SETTINGS)).ok()
    }

    /// Whether a home has no relay's settings, not even damaged ones or those of a stopped relay.
    ///
    /// A home without `config.json` is hidden from this process or not the daemon's, and so proves nothing.
    #[must_use]
    pub fn lacks_settings(home: &Path) -> bool {
        home.join("config.json").exists()
            && [SETTINGS, STOPPED].iter().all(|name| !home.join(name).exists())
    }

    /// Returns why a home's settings cannot be read, if it has any.
    #[must_use]
    pub fn read_error(home: &Path) -> Option<PathError> {
        let path = home.join(SETTINGS);
        let cause = Self::read_file(&path).err()?;
        path.exists().then(|| PathError::new("read", &path, cause))
    }

    fn read_file(path: &Path) -> io::Result<Self> {
        let bytes = std::fs::read(path)?;
        let config = input::text(&bytes).ok().and_then(|text| serde_json::from_str(&text).ok());
        config.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Returns the listener's local address, if `host` (without brackets) and `port` are the relay's public address.
    #[must_use]
    pub fn shortcut(&self, home: &Path, host: &str, port: u16) -> Option<SocketAddr> {
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let is_ours =
            url::origin(&format!("wss://{host}:{port}"))? == url::origin(self.relay.as_str())?;

        if is_ours
            && self.rendezvous.is_some()
            && let Some(status) = Self::endpoint(home).read_status()
        {
            return Some(status.listener);
        }

        let ip = match self.listen.ip() {
            ip if !ip.is_unspecified() => ip,
            ip if ip.is_ipv4() => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv6Addr::LOCALHOST.into(),
        };
        is_ours.then(|| SocketAddr::new(ip, self.listen.port()))
    }

    /// Reads the settings from when the home last hosted a relay, if its team is still at `relay`.
    #[must_use]
    pub fn stopped(home: &Path, relay: Option<&RelayUrl>) -> Option<Self> {
        Self::read_file(&home.join(STOPPED)).ok().filter(|stopped| Some(&stopped.relay) == relay)
    }

    /// Writes a home's settings. Given `None`, moves the existing settings aside instead. The
    /// relay's key and data are kept.
    pub fn write(home: &Path, hosting: Option<&Self>) -> io::Result<()> {
        let path = home.join(SETTINGS);
        let Some(hosting) = hosting else { return files::rename(path, home.join(STOPPED)) };
        files::create_private_folders(files::folder_of(&path))?;
        files::replace(&path, &serde_json::to_vec_pretty(hosting)?)
    }

    /// Returns the path of the relay's database.
    #[must_use]
    pub fn database(home: &Path) -> PathBuf {
        home.join("relay/relay.db")
    }

    /// Returns the path of the certificate that the relay writes.
    #[must_use]
    pub fn certificate(home: &Path) -> PathBuf {
        home.join("relay/relay.db-tls.crt")
    }

    /// Returns the files of the relay's iroh endpoint.
    #[must_use]
    pub fn endpoint(home: &Path) -> EndpointFiles {
        EndpointFiles::beside(&Self::database(home))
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
            format!("--host-device={}", self.founder),
            format!("--file-bytes={FILE_BYTES}"),
            format!("--file-bytes-per-team={FILE_BYTES}"),
            format!("--file-bytes-per-device={}", FILE_BYTES / 2),
            format!("--queue-bytes={QUEUE_BYTES}"),
            "--db".to_owned(),
        ];
        self.rendezvous
            .iter()
            .map(|servers| format!("--rendezvous={servers}"))
            .chain(options)
            .map(OsString::from)
            .chain([Self::database(home).into()])
            .collect()
    }
}
