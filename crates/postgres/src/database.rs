//! A shard's connection settings: the URL, the shard's name and the password.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use messaging_core::input;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

use crate::PostgresError;
use crate::parameters::{LibpqParameters, RULE};
use crate::tls::{CertVerifyMode, PostgresTlsConfig};

/// One shard of a PostgreSQL database. `Debug` shows nothing of the URL.
#[derive(Clone)]
pub struct PostgresConfig {
    hosts: Vec<Config>,
    pub(crate) tls: PostgresTlsConfig,
    shard: ShardName,
    password_file: Option<PathBuf>,
}

/// The name of a shard. It is safe in SQL and in paths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardName(String);

impl PostgresConfig {
    /// The text shown in place of a URL. The whole URL is hidden, because a password that was not
    /// percent-encoded could be in any part of it.
    pub const REDACTED: &str = "postgres://…";

    /// Whether the text is meant as a PostgreSQL URL.
    #[must_use]
    pub fn is_url(text: &str) -> bool {
        input::value(text).split_once("://").is_some_and(|(scheme, _)| {
            ["postgres", "postgresql"].contains(&&*scheme.to_lowercase())
        })
    }

    /// Parses a URL in libpq's format.
    ///
    /// Errors: a message that states the violated rule.
    pub fn new(
        url: &str,
        shard: ShardName,
        password_file: Option<PathBuf>,
    ) -> Result<Self, &'static str> {
        let (_, rest) = input::value(url).split_once("://").ok_or(RULE)?;
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let LibpqParameters { sslmode, sslrootcert: roots, rest } =
            LibpqParameters::read(query, |name| std::env::var(name).ok())?;

        let parse_host_config = |place: String| {
            let mut config: Config =
                format!("postgres://{place}?{rest}").parse().map_err(|_| RULE)?;
            if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
                return Err(RULE);
            }
            if config.get_connect_timeout().is_none() {
                config.connect_timeout(Duration::from_secs(2));
            }
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
            Ok(config)
        };

        let (user, place) = place.split_at(place.find('@').map_or(0, |at| at + 1));
        let (hosts, name) = place.split_once('/').unwrap_or((place, ""));
        let mut hosts: Vec<Config> = hosts
            .split(',')
            .map(|host| parse_host_config(format!("{user}{host}/{name}")))
            .collect::<Result<_, _>>()?;

        // Unlike libpq, the default verifies the server, unless the connection stays on this computer.
        let default_mode =
            if hosts.iter().all(is_on_this_computer) { "prefer" } else { "verify-full" };
        let (mode, check) = match (sslmode.as_deref().unwrap_or(default_mode), roots.as_deref()) {
            ("disable", _) => (SslMode::Disable, CertVerifyMode::Nothing),
            ("verify-full", _) | (_, Some("system")) => (SslMode::Require, CertVerifyMode::Name),
            ("allow" | "prefer", _) => (SslMode::Prefer, CertVerifyMode::Nothing),
            ("require", None) => (SslMode::Require, CertVerifyMode::Nothing),
            ("require" | "verify-ca", Some(_)) => (SslMode::Require, CertVerifyMode::Issuer),
            ("verify-ca", None) => return Err("sslmode=verify-ca needs sslrootcert=FILE"),
            _ => {
                return Err(
                    "sslmode (PGSSLMODE) is disable, prefer, require, verify-ca or verify-full",
                );
            }
        };
        for host in &mut hosts {
            host.ssl_mode(mode);
        }

        let roots = roots.filter(|roots| roots != "system").map(PathBuf::from);
        Ok(Self { hosts, tls: PostgresTlsConfig { check, roots }, shard, password_file })
    }

    /// The shard.
    #[must_use]
    pub fn shard(&self) -> &ShardName {
        &self.shard
    }

    /// Returns the settings for each host. The password is read each time, so it can change while a relay runs.
    pub(crate) fn hosts(&self) -> Result<Vec<Config>, PostgresError> {
        let mut hosts = self.hosts.clone();
        for config in &mut hosts {
            if let Some(path) = &self.password_file {
                let bytes = std::fs::read(path).map_err(|_| PostgresError::PasswordFile)?;
                config
                    .password(input::text(&bytes).map_err(|_| PostgresError::PasswordFile)?.trim());
            } else if let (None, Ok(password)) =
                (config.get_password(), std::env::var("PGPASSWORD"))
            {
                config.password(password.trim_end_matches(['\r', '\n']));
            }
        }
        Ok(hosts)
    }
}

impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").field("shard", &self.shard).finish_non_exhaustive()
    }
}

impl ShardName {
    /// The name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for ShardName {
    fn default() -> Self {
        Self("default".to_owned())
    }
}

impl FromStr for ShardName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = input::value(text).to_ascii_lowercase();
        let is_plain =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        if is_plain && (1..=40).contains(&name.len()) {
            Ok(Self(name))
        } else {
            Err("give 1 to 40 letters, digits, `-` or `_`")
        }
    }
}

/// Whether a host is a socket, or has a loopback address.
fn is_on_this_computer(config: &Config) -> bool {
    let is_local = |host: &Host| match host {
        Host::Tcp(name) => {
            name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        }
        #[cfg(unix)]
        Host::Unix(_) => true,
    };
    // An address takes the place of the host's name.
    match config.get_hostaddrs() {
        [] => config.get_hosts().iter().all(is_local),
        addresses => addresses.iter().all(IpAddr::is_loopback),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(url: &str) -> Result<PostgresConfig, &'static str> {
        PostgresConfig::new(url, ShardName::default(), None)
    }

    #[test]
    fn by_default_every_server_but_one_on_this_computer_is_verified() {
        for (place, is_verified) in [
            ("db.example/db", true),
            ("10.0.0.7/db", true),
            ("localhost,db.example/db", true),
            ("localhost.example/db", true),
            ("localhost/db?hostaddr=10.0.0.7", true),
            ("localhost/db?host=db.example", true),
            ("localhost:5433/db", false),
            ("127.0.0.1,[::1]:5433/db", false),
            ("%2Frun%2Fpostgresql/db", cfg!(not(unix))),
        ] {
            let database = read(&format!("postgres://u@{place}")).unwrap();
            let expected = if is_verified {
                (SslMode::Require, CertVerifyMode::Name)
            } else {
                (SslMode::Prefer, CertVerifyMode::Nothing)
            };
            assert_eq!((database.hosts[0].get_ssl_mode(), database.tls.check), expected, "{place}");
        }
    }

    #[test]
    fn sslmode_has_libpq_semantics() {
        for (query, mode, check) in [
            ("?sslmode=prefer", SslMode::Prefer, CertVerifyMode::Nothing),
            ("?sslmode=disable", SslMode::Disable, CertVerifyMode::Nothing),
            ("?sslmode=require&connect_timeout=9", SslMode::Require, CertVerifyMode::Nothing),
            ("?sslmode=require&sslrootcert=ca.pem", SslMode::Require, CertVerifyMode::Issuer),
            ("?sslrootcert=ca.pem&sslmode=verify-ca", SslMode::Require, CertVerifyMode::Issuer),
            ("?sslmode=verify-full", SslMode::Require, CertVerifyMode::Name),
            ("?sslrootcert=system", SslMode::Require, CertVerifyMode::Name),
        ] {
            let database = read(&format!(" PostgreSQL://u@a:1,b:2/db{query}\r")).unwrap();
            assert_eq!(
                (database.hosts[1].get_ssl_mode(), database.tls.check),
                (mode, check),
                "{query}"
            );
        }
    }

    #[test]
    fn no_error_and_no_debug_text_has_the_password() {
        for url in [
            "postgres://u:hunter2@h/db",
            "postgres://u:a@hunter2@h/db",
            "postgres://u:hunter2@h:x/db",
            "postgres://h?sslmode=hunter2",
        ] {
            assert!(!format!("{:?}", read(url)).contains("hunter2"), "{url}");
        }
    }

    #[test]
    fn a_shard_name_cannot_leave_its_quotes_or_its_folder() {
        for name in ["", "a\"b", "a'b", "../a", "a b", &"a".repeat(41)] {
            assert!(name.parse::<ShardName>().is_err(), "{name}");
        }
    }
}
