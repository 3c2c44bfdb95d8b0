//! A temporary relay for one run. It is this program in a separate process, so that its memory and
//! CPU can be measured alone.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};

use messaging_core::keys::SigningKey;
use messaging_relay::{Config, Database, DirectorySettings, GenesisPolicy, KeyFile, Listen, Relay};
use messaging_runtime::log::{Level, Logger};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;

use crate::party::Problem;
use crate::process::Process;

/// The subcommand that runs this program as a relay. The next argument is its database.
pub(crate) const WORD: &str = "serve-relay";

/// The resource that a directory's tokens are issued for.
pub(crate) const RESOURCE: &str = "https://messaging.example";

/// Returns the fixed epoch key of a test directory. It is not secret.
pub(crate) fn epoch_key() -> SigningKey {
    SigningKey::from_seed(&[1; 32])
}

/// A relay process that is killed on drop.
pub(crate) struct OwnRelay {
    child: Child,
    url: String,
    metrics: SocketAddr,
    _folder: TempDir,
}

impl OwnRelay {
    /// Starts a relay on a free loopback port, with a new database in `folder`.
    pub(crate) fn start(folder: &Path) -> Result<Self, Problem> {
        Self::start_with(folder, None)
    }

    /// Starts a relay as the key directory for an issuer's accounts.
    #[cfg(feature = "dev")]
    pub(crate) fn start_directory(folder: &Path, issuer: &str) -> Result<Self, Problem> {
        Self::start_with(folder, Some(issuer))
    }

    fn start_with(folder: &Path, issuer: Option<&str>) -> Result<Self, Problem> {
        let folder = tempfile::Builder::new().prefix("loadgen-").tempdir_in(folder)?;
        let mut child = Command::new(std::env::current_exe()?)
            .arg(WORD)
            .arg(folder.path().join("relay.db"))
            .args(issuer)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let stdout = child.stdout.take().ok_or("no stdout")?;
        let mut lines = BufReader::new(stdout).lines();
        let (url, metrics) = match (lines.next(), lines.next()) {
            (Some(url), Some(metrics)) => (url?, metrics?.parse()?),
            _ => {
                let _ = child.wait();
                return Err("the relay did not start".into());
            }
        };
        Ok(Self { child, url, metrics, _folder: folder })
    }

    /// Returns the relay's URL.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn process(&self) -> Process {
        Process::of(self.child.id())
    }

    /// Returns the number of commits, from the relay's metrics. Each commit waits for one sync.
    pub(crate) fn commits(&self) -> Result<usize, Problem> {
        let mut stream = TcpStream::connect(self.metrics)?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: relay\r\nConnection: close\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        let count = page.lines().find_map(|line| line.strip_prefix("relay_commit_seconds_count "));
        Ok(count.ok_or("the relay's metrics do not count commits")?.trim().parse()?)
    }
}

impl Drop for OwnRelay {
    fn drop(&mut self) {
        // The database is deleted with the folder, so no clean shutdown is needed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs the relay: prints its addresses, and serves until stdin closes, which happens when the
/// parent exits.
pub(crate) fn serve(db: &Path, issuer: Option<&str>) -> ExitCode {
    match run(db, issuer) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            let _ = writeln!(std::io::stderr(), "messaging-loadgen: relay: {problem}");
            ExitCode::FAILURE
        }
    }
}

fn run(db: &Path, issuer: Option<&str>) -> Result<(), Problem> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let served = runtime.block_on(async {
        let mut config = Config::loopback(db.to_owned());
        config.genesis = GenesisPolicy::Any;
        if let Ok(url) = std::env::var("MESSAGING_LOADGEN_POSTGRES") {
            config.postgres =
                Some(Database::new(&url, format!("load-{}", std::process::id()).parse()?, None)?);
        }
        config.metrics = Some(Listen { host: "127.0.0.1".to_owned(), port: 0 });
        // Lift the per-device limits, because they are not what is measured here.
        config.limits.frames_per_minute = 1 << 40;
        config.limits.bytes_per_minute = 1 << 50;
        config.limits.queue_per_sender = 1 << 40;
        config.limits.queue_per_machine = 1 << 40;
        config.limits.queue_bytes_per_machine = 1 << 40;
        config.limits.seen_per_sender = 1 << 40;
        config.limits.team_creates_per_hour = 1 << 40;
        if let Some(issuer) = issuer {
            config.directory = Some(directory(issuer, db));
            // The load generator sets each device's IP address in a proxy header.
            config.trusted_proxies = vec!["127.0.0.1/32".parse()?];
        }
        let relay = Relay::start(config, Logger::stderr(Level::Warn)).await?;
        let metrics = relay.metrics_address().ok_or("no metrics")?;
        writeln!(std::io::stdout(), "{}/v1/connect\n{metrics}", relay.relay_id())?;
        let end = async {
            let _ = tokio::io::stdin().read_to_end(&mut Vec::new()).await;
        };
        Ok::<_, Problem>(relay.serve(end).await?)
    });
    runtime.shutdown_background();
    served
}

fn directory(issuer: &str, db: &Path) -> DirectorySettings {
    DirectorySettings {
        issuer: issuer.to_owned(),
        resource: RESOURCE.to_owned(),
        org_domains: vec!["example.org".to_owned()],
        pace_same_org: false,
        epoch_key: KeyFile::new(epoch_key()),
        previous_epoch_key: None,
        service_keys: vec![KeyFile::new(SigningKey::from_seed(&[2; 32]))],
        deletion_feed: false,
        witness: db.with_extension("witness"),
    }
}
