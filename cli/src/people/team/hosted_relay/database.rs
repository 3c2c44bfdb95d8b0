//! Finds that the hosted relay's database is damaged or lost, and rebuilds it from this device's roster.
//! Spec: §4 "Sequencing and forks"

use std::path::{Path, PathBuf};

use messaging_core::ids::{Hash, RelayUrl};
use messaging_relay_engine::{TEAM_RELAY, has_team};
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::hosting::HostedRelayConfig;
use messaging_store::{IncompatibleStoreError, SqlStore, StoreError, StoreOpenError};

use super::takeover;
use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::home::team_archive::take_daemon_lock;
use crate::context::CliContext;
use crate::error::CliError;
use crate::people::team::relay;

/// The database of the relay that this home hosts for its team, which cannot serve that team.
pub(crate) struct BrokenRelayDatabase {
    relay: RelayUrl,
    pub(crate) problem: &'static str,
}

impl BrokenRelayDatabase {
    /// Checks the database without changing it. One from a newer version, or that cannot be read just now, does not count.
    pub(crate) fn find(home: &Path) -> Option<Self> {
        let relay = HostedRelayConfig::read(home)?.relay;
        let settings = ConfigFile::read(home).ok()?;
        if settings.get(&["relay"]).ok()?? != relay.as_str() {
            return None;
        }

        let team = Hash::parse(settings.get(&["teamId"]).ok()??.as_str()?).ok()?;
        let path = HostedRelayConfig::database(home);
        let is_intact = || match has_team(&path, &team)? {
            Some(true) => SqlStore::passes_integrity_check(&path, &TEAM_RELAY).map(Some),
            Some(false) => Ok(None),
            None => Ok(Some(true)),
        };
        let problem = match is_intact() {
            Ok(None) => "the hosted relay's database was deleted or replaced",
            Ok(Some(false))
            | Err(
                StoreOpenError::Failed(StoreError::Corrupt)
                | StoreOpenError::Refused(IncompatibleStoreError::NotADatabase),
            ) => "the hosted relay's database is damaged",
            Ok(Some(true)) | Err(_) => return None,
        };
        Some(Self { relay, problem })
    }

    pub(crate) fn steps(&self) -> [String; 3] {
        [
            format!(
                "Restart the daemon with a new database for its relay, because {}",
                self.problem
            ),
            "    The old one stays in the folder `relay`, as relay.db.damaged-TIME.".to_owned(),
            "    The members' devices repeat the messages that it held.".to_owned(),
        ]
    }

    /// Sets the database aside, and gives the relay a new one with the team.
    pub(crate) async fn rebuild(&self, context: &CliContext) -> Result<(), CliError> {
        let home = context.home()?;
        let startup = DaemonStartupPlan::plan(context, false).await?;
        control::stop(context).await?;

        let outcome = take_daemon_lock(&home).and_then(|_lock| {
            takeover::read_roster(&home)?;
            set_aside(&HostedRelayConfig::database(&home), context.screen.now.0)?;
            takeover::copy_roster(&home, &self.relay, None)
        });
        startup.start(context).await?;
        outcome?;

        // The first attempt fails, because the relay does not listen yet.
        let settled_at = messaging_runtime::clock::wall().plus(5_000);
        relay::await_connection_after(&context.connect().await?, Some(settled_at)).await;
        Ok(())
    }
}

/// Renames the database last, so that a new one never meets the old write-ahead log.
fn set_aside(database: &Path, time: u64) -> Result<(), CliError> {
    let with_suffix = |suffix: &str| {
        let mut name = database.as_os_str().to_owned();
        name.push(suffix);
        PathBuf::from(name)
    };

    for suffix in ["-wal", "-shm", "-journal", ""] {
        let path = with_suffix(suffix);
        if path.exists() {
            files::rename(&path, with_suffix(&format!(".damaged-{time}{suffix}")))
                .with_path("rename", &path)?;
        }
    }
    Ok(())
}
