//! The relay's configuration: flags, their environment variables, and validation across them.
//! Spec: §7 "Limits"
//!
//! A flag takes precedence over its `MESSAGING_RELAY_*` variable. Repeatable flags accept
//! comma-separated values. Protocol limits that operators should not change have no flag, but are
//! fields of [`RelayServerConfig`] for tests and benchmarks.

pub(crate) mod readers;

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use messaging_core::ids::MachineId;
use messaging_core::route::Rendezvous;
use messaging_core::{input, limits, url};
use messaging_egress::IpRange;
use messaging_postgres::{PostgresConfig, ShardName};
use messaging_relay_engine::{GenesisPolicy, RelayLimits};
use messaging_runtime::hosting::RendezvousToken;
use messaging_runtime::log::LogSeverity;

use crate::directory::{DirectoryFlags, DirectorySettings};
use crate::files::{FileFlags, FileSettings};
use crate::tls::TlsFiles;
use readers::{
    FlagValueList, TrimmingValueParser, count, parse_byte_count, parse_log_level, parse_positive,
};

/// The configuration of one relay process.
#[derive(Clone, Debug)]
pub struct RelayServerConfig {
    /// The address to listen on. Port 0 picks a free port.
    pub listen: ListenAddress,
    /// The database file. Unused if `postgres` is set.
    pub db: PathBuf,
    /// The PostgreSQL shard that holds this relay's data. Standby relays share it.
    pub postgres: Option<PostgresConfig>,
    /// The public origin. `None` means `ws://<listen>` (loopback only), or `wss://<listen>` with
    /// TLS.
    pub relay_id: Option<RelayId>,
    /// The certificate and key, when the relay terminates TLS itself.
    pub tls: Option<TlsFiles>,
    /// Whether the relay generates the TLS files itself.
    pub is_self_signed: bool,
    /// The servers through which members reach a relay without a public address.
    pub rendezvous: Option<Rendezvous>,
    /// The access token of those servers.
    pub rendezvous_token: Option<RendezvousToken>,
    /// The device whose daemon runs this relay.
    pub host_device: Option<MachineId>,
    /// The devices that may create a team.
    pub genesis: GenesisPolicy,
    /// The proxies whose `X-Forwarded-For` is trusted.
    pub trusted_proxies: Vec<IpRange>,
    /// The limit on unauthenticated connections (before `hello`), in total.
    pub preauth_connections: usize,
    /// The limit on unauthenticated connections (before `hello`) per client address.
    pub preauth_per_address: usize,
    /// The key directory's settings, if the relay serves a directory instead of teams.
    pub directory: Option<DirectorySettings>,
    /// The limit on devices that sign in to a directory from one IP address in an hour.
    pub sign_ins_per_hour: u64,
    /// How many days a sign-in to a directory lasts. `None` means no limit.
    pub max_sign_in_days: Option<u64>,
    /// The keys that may read a directory's change feed.
    pub auditors: Vec<messaging_core::ids::MachineId>,
    /// The other resource limits. Limits without a flag are fixed by the protocol.
    pub limits: RelayLimits,
    /// Where encrypted files are stored, and their limits.
    pub files: FileSettings,
    /// The address for metrics, if enabled. Port 0 picks a free port.
    pub metrics: Option<ListenAddress>,
    /// Events of this level and above are logged.
    pub log_level: LogSeverity,
    /// Connection timeouts. They have no flags, because the protocol fixes them.
    pub timings: ConnectionTimeouts,
}

/// Connection timeouts and intervals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionTimeouts {
    /// The interval between WebSocket pings.
    pub ping: Duration,
    /// The idle time after which a connection counts as dead.
    pub silence: Duration,
    /// The timeout for a request's headers, and for a TLS handshake.
    pub request: Duration,
    /// The timeout for closing a connection.
    pub close: Duration,
}

impl Default for ConnectionTimeouts {
    fn default() -> Self {
        Self {
            ping: Duration::from_millis(limits::KEEP_ALIVE_PING_MS),
            silence: Duration::from_millis(limits::KEEP_ALIVE_DEAD_MS),
            request: Duration::from_secs(10),
            close: Duration::from_secs(5),
        }
    }
}

/// An address to listen on: a name or an IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenAddress {
    /// The host. An IPv6 address has no brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl ListenAddress {
    /// Whether the address is loopback.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }

    /// Returns the same host with another port.
    #[must_use]
    pub fn with_port(&self, port: u16) -> Self {
        Self { host: self.host.clone(), port }
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl FromStr for ListenAddress {
    type Err = RelayConfigError;

    fn from_str(text: &str) -> Result<Self, RelayConfigError> {
        const RULE: RelayConfigError =
            RelayConfigError("give a host and a port, such as 127.0.0.1:8080 or [::1]:8080");
        let (host, port) = input::value(text).rsplit_once(':').ok_or(RULE)?;
        let port = port.parse().map_err(|_| RULE)?;
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = bracketed.unwrap_or(host);
        if host.is_empty() || (host.contains(':') && bracketed.is_none()) {
            return Err(RULE);
        }
        Ok(Self { host: host.to_owned(), port })
    }
}

/// The relay's public origin, exactly as clients derive it from the URL that they connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelayId(String);

impl RelayId {
    /// The origin's text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the origin of a relay that listens on loopback.
    ///
    /// Errors: the address is not loopback.
    pub fn of_loopback(listen: &ListenAddress) -> Result<Self, RelayConfigError> {
        if !listen.is_loopback() {
            return Err(NO_ORIGIN);
        }
        url::origin(&format!("ws://{listen}")).map(Self).ok_or(NO_ORIGIN)
    }

    /// Returns the origin of a relay that terminates TLS. Errors: the address is a wildcard, which
    /// no client connects to.
    fn of_tls(listen: &ListenAddress) -> Result<Self, RelayConfigError> {
        if listen.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            return Err(NO_ORIGIN);
        }
        url::origin(&format!("wss://{listen}")).map(Self).ok_or(NO_ORIGIN)
    }
}

const NO_ORIGIN: RelayConfigError =
    RelayConfigError("set the public origin with --relay-id, such as wss://relay.example");

impl FromStr for RelayId {
    type Err = RelayConfigError;

    fn from_str(text: &str) -> Result<Self, RelayConfigError> {
        // Clients compare origins as text, so normalize it the way they do.
        let normalized_url = input::relay_url(text).ok().map(|url| url.as_str().to_owned());
        let has_own_path =
            |url: &String| url.matches('/').count() != 4 || !url.ends_with("/v1/connect");
        normalized_url
            .filter(|url| !has_own_path(url))
            .and_then(|url| url::origin(&url))
            .map(Self)
            .ok_or(RelayConfigError(
                "give an origin without a path, such as wss://relay.example (ws:// only for \
                 localhost)",
            ))
    }
}

/// A configuration error. It states the rule that was broken, and never includes the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RelayConfigError(pub(crate) &'static str);

impl RelayServerConfig {
    /// Returns the default configuration for a local relay with the database `db` and a free
    /// loopback port.
    #[must_use]
    pub fn loopback(db: PathBuf) -> Self {
        Self {
            listen: ListenAddress { host: "127.0.0.1".to_owned(), port: 0 },
            files: FileSettings::default_for_db(&db),
            db,
            postgres: None,
            sign_ins_per_hour: SIGN_INS_PER_HOUR,
            max_sign_in_days: None,
            auditors: Vec::new(),
            relay_id: None,
            tls: None,
            is_self_signed: false,
            rendezvous: None,
            rendezvous_token: None,
            host_device: None,
            genesis: deny_all_founders(),
            trusted_proxies: Vec::new(),
            preauth_connections: PREAUTH_CONNECTIONS,
            preauth_per_address: PREAUTH_PER_ADDRESS,
            directory: None,
            limits: RelayLimits::default(),
            metrics: None,
            log_level: LogSeverity::Info,
            timings: ConnectionTimeouts::default(),
        }
    }

    /// Validates the flags and builds the configuration.
    ///
    /// Errors: the first rule that the flags break.
    pub(crate) fn of(mut flags: RelayServerFlags) -> Result<Self, RelayConfigError> {
        flags.tls_self_signed |= flags.rendezvous.is_some();
        let tls = match (flags.tls_cert, flags.tls_key) {
            (Some(cert), key) => Some(TlsFiles { key: key.unwrap_or_else(|| cert.clone()), cert }),
            (None, Some(_)) => return Err(RelayConfigError("--tls-key needs --tls-cert")),
            (None, None) => flags.tls_self_signed.then(|| TlsFiles::default_for_db(&flags.db)),
        };
        if tls.is_some() && flags.relay_id.as_ref().is_some_and(|id| id.0.starts_with("ws:")) {
            return Err(RelayConfigError("with TLS, --relay-id must start with wss://"));
        }

        let postgres = flags.postgres.database(&flags.db)?;
        if postgres.is_some() && flags.tls_self_signed {
            return Err(RelayConfigError(
                "--tls-self-signed needs a database file, as does --rendezvous; give every relay \
                 of a shard the same --tls-cert",
            ));
        }
        if postgres.is_none() && flags.postgres.shard.is_some() {
            return Err(RelayConfigError(
                "--shard needs --db postgres://…; with SQLite each shard has its own file",
            ));
        }

        let storage_location =
            postgres.as_ref().map_or(RelayStorageLocation::Beside(&flags.db), |database| {
                RelayStorageLocation::Shared(database.shard())
            });
        let config = Self {
            sign_ins_per_hour: flags.directory.sign_ins_per_hour,
            max_sign_in_days: flags.directory.max_sign_in_days,
            auditors: FlagValueList::all(flags.directory.auditors.clone()),
            tls,
            is_self_signed: flags.tls_self_signed,
            rendezvous: flags.rendezvous,
            rendezvous_token: RendezvousToken::given(flags.rendezvous_token_file.as_deref())
                .map_err(RelayConfigError)?,
            host_device: flags.host_device,
            listen: flags.listen,
            directory: flags.directory.settings(storage_location)?,
            relay_id: flags.relay_id,
            genesis: parse_genesis_policy(&flags.genesis_allow)?,
            trusted_proxies: FlagValueList::all(flags.trusted_proxy),
            preauth_connections: flags.preauth_connections,
            preauth_per_address: flags.preauth_per_address,
            limits: RelayLimits {
                connections: flags.max_connections,
                buffered_bytes: flags.max_buffered_bytes,
                queue_rows: flags.queue_rows,
                queue_bytes: flags.queue_bytes,
                seen_total: flags.seen_rows,
                seen_per_sender: flags.seen_per_sender,
                max_teams: flags.max_teams,
                ..RelayLimits::default()
            },
            files: flags.file.settings(storage_location),
            metrics: flags.metrics,
            log_level: flags.log_level,
            db: if postgres.is_some() { PostgresConfig::REDACTED.into() } else { flags.db },
            postgres,
            timings: ConnectionTimeouts::default(),
        };

        if config.rendezvous.is_none() {
            config.origin(config.listen.port)?;
        } else if config.directory.is_some() {
            return Err(RelayConfigError(
                "--rendezvous serves teams; a key directory needs a public address",
            ));
        }
        Ok(config)
    }

    /// Returns the pin of the key that the relay has made for itself.
    pub(crate) fn own_pin(&self) -> Option<messaging_core::ids::Hash> {
        if !self.is_self_signed {
            return None;
        }
        let files = self.tls.as_ref()?;
        messaging_egress::pin_of_pem(&std::fs::read(&files.cert).ok()?)
    }

    /// Returns the relay's origin when it listens on `port`. Errors: none is set, and the address
    /// does not imply one.
    pub(crate) fn origin(&self, port: u16) -> Result<RelayId, RelayConfigError> {
        match (&self.relay_id, &self.tls) {
            (Some(id), _) => Ok(id.clone()),
            (None, Some(_)) => RelayId::of_tls(&self.listen.with_port(port)),
            (None, None) => RelayId::of_loopback(&self.listen.with_port(port)),
        }
    }
}

/// Where a relay keeps its stored files and its witness (the record of published tree heads).
#[derive(Clone, Copy)]
pub(crate) enum RelayStorageLocation<'a> {
    /// Beside this database file, unless flags say otherwise.
    Beside(&'a Path),
    /// In storage that relays share: only at the locations given by flags, under the shard's name.
    Shared(&'a ShardName),
}

/// The flags that go with a PostgreSQL URL.
#[derive(Clone, Debug, Args)]
pub(crate) struct PostgresFlags {
    /// Use this shard of a PostgreSQL database [default: default]
    #[arg(long, value_name = "NAME", env = "MESSAGING_RELAY_SHARD")]
    shard: Option<ShardName>,
    /// Read PostgreSQL's password from this file [default: the variable PGPASSWORD]
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_DB_PASSWORD_FILE")]
    db_password_file: Option<PathBuf>,
}

impl PostgresFlags {
    /// Returns the PostgreSQL shard that `db` names, or `None` if `db` is a file.
    pub(crate) fn database(&self, db: &Path) -> Result<Option<PostgresConfig>, RelayConfigError> {
        let text = db.to_string_lossy();
        if PostgresConfig::is_url(&text) {
            PostgresConfig::new(
                &text,
                self.shard.clone().unwrap_or_default(),
                self.db_password_file.clone(),
            )
            .map(Some)
            .map_err(RelayConfigError)
        } else if may_hold_password(&text) {
            Err(RelayConfigError("a database is a file, or postgres://USER@HOST/DATABASE"))
        } else {
            Ok(None)
        }
    }
}

/// Whether `db` is a URL or a libpq keyword string, either of which may contain a password.
pub(crate) fn may_hold_password(db: &str) -> bool {
    db.contains("://") || db.contains("password=")
}

fn deny_all_founders() -> GenesisPolicy {
    GenesisPolicy::Machines(BTreeSet::new())
}

fn parse_genesis_policy(lists: &[String]) -> Result<GenesisPolicy, RelayConfigError> {
    const RULE: RelayConfigError =
        RelayConfigError("--genesis-allow accepts device ids, or `any` or `none` alone");
    let words: Vec<&str> = lists.iter().flat_map(|list| input::list(list)).collect();
    match &words[..] {
        [] if !lists.is_empty() => Err(RULE),
        [word] if word.eq_ignore_ascii_case("none") => Ok(deny_all_founders()),
        [word] if word.eq_ignore_ascii_case("any") => Ok(GenesisPolicy::Any),
        words => words
            .iter()
            .map(|word| MachineId::parse(word))
            .collect::<Result<_, _>>()
            .map(GenesisPolicy::Machines)
            .map_err(|_| RULE),
    }
}

pub(crate) const SIGN_INS_PER_HOUR: u64 = 20;
const PREAUTH_CONNECTIONS: usize = 1024;
const PREAUTH_PER_ADDRESS: usize = 128;

/// The flags of a relay that serves. Each has its twin in the environment, `MESSAGING_RELAY_<FLAG>`.
#[derive(Clone, Debug, Args)]
pub(crate) struct RelayServerFlags {
    /// Listen on this address
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "MESSAGING_RELAY_LISTEN",
        default_value = "127.0.0.1:8080"
    )]
    listen: ListenAddress,

    /// Use this database file, creating it if needed, or postgres://USER@HOST/DATABASE
    #[arg(
        long,
        value_name = "PATH|URL",
        env = "MESSAGING_RELAY_DB",
        hide_env_values = true,
        default_value = "./relay.db"
    )]
    db: PathBuf,
    #[command(flatten)]
    postgres: PostgresFlags,

    /// Set the public origin that clients connect to [default: wss://<listen> with TLS, else ws://<listen> on loopback]
    #[arg(long, value_name = "ORIGIN", env = "MESSAGING_RELAY_RELAY_ID")]
    relay_id: Option<RelayId>,

    /// Terminate TLS with this PEM certificate chain; SIGHUP reloads it [default: off]
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_TLS_CERT")]
    tls_cert: Option<PathBuf>,

    /// Use this PEM private key for the certificate [default: the --tls-cert file]
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_TLS_KEY")]
    tls_key: Option<PathBuf>,

    /// Terminate TLS with a key that is kept beside the database, and print its pin for `messaging team relay --key`
    #[arg(long, env = "MESSAGING_RELAY_TLS_SELF_SIGNED", conflicts_with = "tls_cert", value_parser = TrimmingValueParser(clap::builder::BoolishValueParser::new()))]
    tls_self_signed: bool,

    /// Let members connect from any network through these iroh relay servers, and print the line that they run; implies --tls-self-signed [default: off]
    #[arg(
        long,
        value_name = "n0|URL[,URL]",
        env = "MESSAGING_RELAY_RENDEZVOUS",
        conflicts_with = "tls_cert"
    )]
    rendezvous: Option<Rendezvous>,

    /// Read the access token of those servers from this file [default: the token in MESSAGING_RENDEZVOUS_TOKEN]
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_RENDEZVOUS_TOKEN_FILE")]
    rendezvous_token_file: Option<PathBuf>,

    /// The device whose daemon runs this relay
    #[arg(long, env = "MESSAGING_RELAY_HOST_DEVICE", hide = true, allow_hyphen_values = true, value_parser = TrimmingValueParser(str::parse::<MachineId>))]
    host_device: Option<MachineId>,

    /// Allow these devices to create teams: device ids, `any` or `none`; repeatable [default: none]
    #[arg(
        long,
        value_name = "DEVICE|any|none",
        env = "MESSAGING_RELAY_GENESIS_ALLOW",
        allow_hyphen_values = true
    )]
    genesis_allow: Vec<String>,

    /// Trust X-Forwarded-For from this proxy; repeatable [default: none]
    #[arg(long, value_name = "CIDR", env = "MESSAGING_RELAY_TRUSTED_PROXY", value_parser = |text: &str| FlagValueList::read(text, str::parse::<IpRange>))]
    trusted_proxy: Vec<FlagValueList<IpRange>>,

    /// Limit the total number of authenticated connections
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_MAX_CONNECTIONS", default_value_t = RelayLimits::default().connections, value_parser = count)]
    max_connections: usize,

    /// Limit the bytes buffered for sending, across all connections
    #[arg(long, value_name = "BYTES", env = "MESSAGING_RELAY_MAX_BUFFERED_BYTES", default_value_t = RelayLimits::default().buffered_bytes, value_parser = parse_byte_count)]
    max_buffered_bytes: usize,

    /// Limit the total number of unauthenticated connections
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_PREAUTH_CONNECTIONS", default_value_t = PREAUTH_CONNECTIONS, value_parser = count)]
    preauth_connections: usize,

    /// Limit unauthenticated connections per client address (per /64 for IPv6)
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_PREAUTH_PER_ADDRESS", default_value_t = PREAUTH_PER_ADDRESS, value_parser = count)]
    preauth_per_address: usize,

    /// Limit the total number of queued envelopes
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_QUEUE_ROWS", default_value_t = RelayLimits::default().queue_rows, value_parser = parse_positive)]
    queue_rows: u64,

    /// Limit the total bytes of queued envelopes
    #[arg(long, value_name = "BYTES", env = "MESSAGING_RELAY_QUEUE_BYTES", default_value_t = RelayLimits::default().queue_bytes, value_parser = parse_positive)]
    queue_bytes: u64,

    /// Limit the total number of envelope ids kept for deduplication
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_SEEN_ROWS", default_value_t = RelayLimits::default().seen_total, value_parser = parse_positive)]
    seen_rows: u64,

    /// Limit the envelope ids kept for deduplication per sending device
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_SEEN_PER_SENDER", default_value_t = RelayLimits::default().seen_per_sender, value_parser = parse_positive)]
    seen_per_sender: u64,

    /// Limit the number of teams
    #[arg(long, value_name = "N", env = "MESSAGING_RELAY_MAX_TEAMS", default_value_t = RelayLimits::default().max_teams, value_parser = parse_positive)]
    max_teams: u64,

    #[command(flatten)]
    file: FileFlags,

    /// Serve Prometheus metrics on this address, without authentication [default: off]
    #[arg(long, value_name = "HOST:PORT", env = "MESSAGING_RELAY_METRICS")]
    metrics: Option<ListenAddress>,

    /// Set the log level: error, warn, info or debug
    #[arg(long, value_name = "LEVEL", env = "MESSAGING_RELAY_LOG_LEVEL", default_value = "info", value_parser = parse_log_level)]
    log_level: LogSeverity,

    #[command(flatten)]
    directory: DirectoryFlags,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::RelayInvocation;
    use std::ffi::OsString;

    fn read(args: &[&str]) -> Result<RelayServerConfig, clap::Error> {
        let args = std::iter::once("messaging-relay").chain(args.iter().copied());
        match RelayInvocation::read(args.map(OsString::from))? {
            RelayInvocation::Serve(config) => Ok(*config),
            RelayInvocation::Run(command) => panic!("{command:?}"),
        }
    }

    #[test]
    fn flags_are_well_formed_and_each_has_an_environment_variable() {
        let command = RelayServerFlags::augment_args(clap::Command::new("messaging-relay"));
        command.clone().debug_assert();
        for flag in command
            .get_arguments()
            .filter(|flag| flag.get_id() != "help" && flag.get_id() != "version")
        {
            let expected = format!("MESSAGING_RELAY_{}", flag.get_id().as_str().to_uppercase());
            assert_eq!(flag.get_env().and_then(|env| env.to_str()), Some(expected.as_str()));
        }
    }

    #[test]
    fn the_defaults_are_the_tables() {
        let config = read(&[]).unwrap();
        assert_eq!(config.listen.to_string(), "127.0.0.1:8080");
        assert_eq!(config.db, PathBuf::from("./relay.db"));
        assert_eq!(config.relay_id, None);
        assert_eq!(config.genesis, deny_all_founders());
        assert!(config.trusted_proxies.is_empty());
        assert_eq!((config.preauth_connections, config.preauth_per_address), (1024, 128));
        assert_eq!(config.limits, RelayLimits::default());
        assert_eq!((config.limits.connections, config.limits.buffered_bytes), (8192, 268_435_456));
        assert_eq!(
            (config.limits.queue_rows, config.limits.queue_bytes),
            (1_000_000, 4_294_967_296)
        );
        assert_eq!((config.limits.seen_total, config.limits.seen_per_sender), (5_000_000, 200_000));
        assert_eq!((config.limits.max_teams, config.limits.frames_per_minute), (10_000, 600));
        assert_eq!(config.log_level, LogSeverity::Info);
    }

    #[test]
    fn a_public_relay_must_name_its_origin() {
        let error = read(&["--listen", "0.0.0.0:8080"]).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(error.to_string().contains("--relay-id"), "{error}");
        let config =
            read(&["--listen", "0.0.0.0:8080", "--relay-id", "wss://relay.example"]).unwrap();
        assert_eq!(config.relay_id.unwrap().as_str(), "wss://relay.example");
        for typed in
            ["wss://Relay.example:443/", "https://relay.example/v1/connect", "relay.example"]
        {
            let id = read(&["--relay-id", typed]).unwrap().relay_id.unwrap();
            assert_eq!(id.as_str(), "wss://relay.example");
        }
        for bad in ["ws://relay.example", "wss://relay.example/s/17", "wss://me@relay.example"] {
            assert_eq!(read(&["--relay-id", bad]).unwrap_err().exit_code(), 2, "{bad}");
        }
    }

    #[test]
    fn a_loopback_relay_is_named_by_where_it_listens() {
        let id = |listen: &str| {
            RelayId::of_loopback(&listen.parse().unwrap()).map(|id| id.as_str().to_owned())
        };
        assert_eq!(id("127.0.0.1:8080").as_deref(), Ok("ws://127.0.0.1:8080"));
        assert_eq!(id("localhost:80").as_deref(), Ok("ws://localhost"));
        assert_eq!(id("[::1]:9").as_deref(), Ok("ws://[::1]:9"));
        assert!(
            id("[::]:9").is_err() && id("192.0.2.1:9").is_err() && id("relay.example:9").is_err()
        );
    }

    #[test]
    fn with_tls_the_origin_is_wss_and_follows_from_any_single_address() {
        let origin = |args: &[&str]| {
            let config = read(&[&["--tls-cert", "c.pem"], args].concat()).ok()?;
            Some(config.origin(config.listen.port).unwrap().0)
        };
        assert_eq!(origin(&[]).unwrap(), "wss://127.0.0.1:8080");
        assert_eq!(origin(&["--listen", "Relay.example:443"]).unwrap(), "wss://relay.example");
        assert_eq!(origin(&["--listen", "0.0.0.0:8443"]), None);
        assert_eq!(origin(&["--listen", "[::]:8443"]), None);
        assert_eq!(origin(&["--relay-id", "ws://127.0.0.1:8080"]), None);
        assert_eq!(read(&["--tls-key", "k.pem"]).unwrap_err().exit_code(), 2);
    }

    #[test]
    fn listening_addresses_are_read() {
        for text in ["127.0.0.1:0", "[::1]:8080", "localhost:1", "0.0.0.0:65535"] {
            assert_eq!(text.parse::<ListenAddress>().unwrap().to_string(), text);
        }
        for text in
            ["", "8080", ":8080", "127.0.0.1", "127.0.0.1:x", "127.0.0.1:65536", "::1:8080", "[]:1"]
        {
            assert!(text.parse::<ListenAddress>().is_err(), "{text}");
        }
    }

    #[test]
    fn genesis_allow_accepts_device_ids_any_or_none() {
        let machine = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
        let one = GenesisPolicy::Machines(BTreeSet::from([MachineId::parse(machine).unwrap()]));
        let genesis = |args: &[&str]| read(args).map(|config| config.genesis);
        assert_eq!(genesis(&["--genesis-allow", "any"]).unwrap(), GenesisPolicy::Any);
        assert_eq!(genesis(&["--genesis-allow", "none"]).unwrap(), deny_all_founders());
        // One device id in 64 starts with `-`, like an option.
        assert!(genesis(&["--genesis-allow", &format!("-{}", "A".repeat(42))]).is_ok());
        let twice = format!("{machine}, {machine}");
        assert_eq!(genesis(&["--genesis-allow", &twice]).unwrap(), one);
        assert_eq!(
            genesis(&["--genesis-allow", machine, "--genesis-allow", machine]).unwrap(),
            one
        );
        for bad in ["", "anyone", "any,none"] {
            assert_eq!(genesis(&["--genesis-allow", bad]).unwrap_err().exit_code(), 2, "{bad}");
        }
        assert!(genesis(&["--genesis-allow", "any", "--genesis-allow", machine]).is_err());
    }

    #[test]
    fn bad_flags_end_with_2_and_help_with_0() {
        for args in [
            ["--max-connections", "0"],
            ["--max-connections", "-1"],
            ["--queue-rows", "1.5"],
            ["--log-level", "loud"],
            ["--trusted-proxy", "10.0.0.0/33"],
            ["--directory", "on"],
            ["--metrics", "9"],
            ["--listen", "nowhere"],
            ["--max-teams", "0"],
            ["--db", "relay.db\rNEXT=1"],
        ] {
            assert_eq!(read(&args).unwrap_err().exit_code(), 2, "{args:?}");
        }
        assert_eq!(read(&["--help"]).unwrap_err().exit_code(), 0);
        let version = read(&["--version"]).unwrap_err();
        assert_eq!(version.exit_code(), 0);
        let expected = concat!(
            "messaging-relay ",
            env!("CARGO_PKG_VERSION"),
            " (store schema 1, protocol messaging/1)\n"
        );
        assert_eq!(version.to_string(), expected);
    }
}
