//! `check-config`: shows each setting and its source, and checks whether the relay would start.
//! Spec: §7

use std::ffi::OsString;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs as _};
use std::path::Path;

use clap::Args;
use messaging_egress::IpRange;
use messaging_relay_engine::{DIRECTORY_RELAY, GenesisPolicy, TEAM_RELAY};
use messaging_runtime::files;
use messaging_store::{SqlStore, StoreError, StoreLayout};
use serde_json::json;

use super::output::table;
use super::sources::{EffectiveSetting, FlagValueSource, FlagsWithSources};
use super::{RelayCommandError, printable};
use crate::config::{ListenAddress, RelayServerConfig};
use crate::load::{check_directory, open_snapshot};
use crate::serve::descriptors_needed;
use crate::start::RelayStartError;

/// Validate the configuration, and show each setting with its source
///
/// Accepts the same flags (after the command name) and environment variables as the relay. Changes nothing, and can run
/// while the relay is running. Exits with status 2 if the relay would not start.
#[derive(Debug, Args)]
pub(crate) struct CheckConfigArgs {
    // Before the flags: what stands behind them is shown under their last heading.
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    sourced: FlagsWithSources,
}

impl CheckConfigArgs {
    pub(super) fn run(self) -> Result<String, RelayCommandError> {
        let FlagsWithSources { flags, mut settings } = self.sourced;
        let check_result = RelayServerConfig::of(flags)
            .map_err(|wrong| (wrong.to_string(), "change that setting".to_owned()))
            .and_then(|config| {
                fill_derived_settings(&mut settings, &config);
                let mut notes =
                    check(&config).map_err(|e| (e.to_string(), e.remedy().to_owned()))?;
                notes.extend(unknown_variables_note(
                    &settings,
                    std::env::vars_os().map(|(name, _)| name),
                ));
                Ok(notes)
            });
        let render_report = |notes: &[String], refused: Option<&str>| {
            if self.json {
                render_json(&settings, notes, refused)
            } else {
                render_text(&settings, notes)
            }
        };
        match check_result {
            Ok(notes) if self.json => Ok(render_report(&notes, None)),
            Ok(notes) => Ok(render_report(&notes, None) + "\nThe relay would start.\n"),
            Err((what, next)) => {
                let output_text = render_report(&[], Some(&what));
                Err(RelayCommandError {
                    answer: output_text,
                    ..RelayCommandError::usage(what, next)
                })
            }
        }
    }
}

/// Runs the startup checks without starting the relay. Returns notes about non-fatal problems.
fn check(config: &RelayServerConfig) -> Result<Vec<String>, RelayStartError> {
    let mut notes = Vec::new();
    if let Some(files) =
        config.tls.as_ref().filter(|files| !config.is_self_signed || files.key.exists())
    {
        files.load().map_err(RelayStartError::Tls)?;
    }

    // Reading from S3 or from a witness in shared storage needs an async runtime.
    let is_s3 = matches!(config.files.store, crate::FileStore::S3 { .. });
    let runtime = (is_s3 || config.postgres.is_some()).then(super::runtime).transpose();
    let runtime = runtime.map_err(|error| RelayStartError::Thread(error.kind()))?;
    let objects =
        crate::files::FileObjectStore::open(&config.files.store).map_err(RelayStartError::Files)?;
    if let Some((objects, runtime)) = objects.zip(runtime.as_ref()) {
        runtime.block_on(objects.probe()).map_err(RelayStartError::Files)?;
    }
    if let Some(database) = &config.postgres {
        database.check().map_err(RelayStartError::Postgres)?;
    }

    if is_address_in_use(&config.listen)? {
        notes.push("the address is in use, possibly by this relay".to_owned());
    }
    if let Some(metrics) = &config.metrics {
        if *metrics == config.listen && metrics.port != 0 {
            return Err(RelayStartError::Metrics(ErrorKind::AddrInUse));
        }
        if is_address_in_use(metrics).map_err(RelayStartError::into_metrics_error)? {
            notes.push("the --metrics address is in use, possibly by this relay".to_owned());
        }
    }

    let layout = if config.directory.is_some() { &DIRECTORY_RELAY } else { &TEAM_RELAY };
    let _context = runtime.as_ref().map(tokio::runtime::Runtime::enter);
    if config.postgres.is_none() {
        check_store(&config.db, layout)?;
    } else if open_snapshot(config, layout)?.is_none() {
        notes.push("the shard does not exist yet, and the first start creates it".to_owned());
    }
    if config.postgres.is_some() && config.files.store == crate::FileStore::Off {
        notes.push(
            "large files are refused: give storage that all relays share with --files".to_owned(),
        );
    }
    if let Some(settings) = &config.directory {
        let relay_id = config.origin(config.listen.port).map_err(|_| RelayStartError::NoRelayId)?;
        check_directory(config, settings, &relay_id)?;
    }

    let files_needed = descriptors_needed(config);
    let files_allowed = files::allow(files_needed);
    if files_allowed < files_needed {
        notes.push(format!(
            "the open-file limit is {files_allowed}, but the connection limits need \
             {files_needed}: raise LimitNOFILE or ulimit -n"
        ));
    }

    let behind_proxy = config.relay_id.as_ref().is_some_and(|id| id.as_str().starts_with("wss:"));
    if behind_proxy && config.tls.is_none() && config.trusted_proxies.is_empty() {
        notes.push(
            "a reverse proxy terminates TLS, but --trusted-proxy is not set: all clients count as \
             one address"
                .to_owned(),
        );
    }
    if config.trusted_proxies.iter().any(IpRange::covers_all_addresses) {
        notes.push(
            "--trusted-proxy covers every address: a client can spoof its address to evade limits"
                .to_owned(),
        );
    }
    if config.directory.is_none()
        && matches!(&config.genesis, GenesisPolicy::Machines(machines) if machines.is_empty())
    {
        notes.push("no device is allowed to create a team: see --genesis-allow".to_owned());
    }
    Ok(notes)
}

/// Returns a note about unknown `MESSAGING_RELAY_` variables, so that a typo does not go unnoticed.
fn unknown_variables_note(
    settings: &[EffectiveSetting],
    names: impl Iterator<Item = OsString>,
) -> Option<String> {
    let mut unknown_names: Vec<String> = names
        .filter_map(|name| name.into_string().ok())
        .filter(|name| name.starts_with("MESSAGING_RELAY_"))
        .filter(|name| settings.iter().all(|setting| setting.variable() != *name))
        .collect();
    unknown_names.sort();
    (!unknown_names.is_empty()).then(|| format!("unknown setting {}", unknown_names.join(" or ")))
}

/// Whether the address is already in use. Errors: the address is not local, or this user may not
/// bind it.
fn is_address_in_use(listen: &ListenAddress) -> Result<bool, RelayStartError> {
    let listen_error = |error: std::io::Error| RelayStartError::Listen(error.kind());
    let addresses = (listen.host.as_str(), listen.port).to_socket_addrs().map_err(listen_error)?;
    let addresses: Vec<SocketAddr> = addresses.collect();
    match TcpListener::bind(addresses.as_slice()) {
        Ok(_) => Ok(false),
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(true),
        Err(error) => Err(listen_error(error)),
    }
}

/// Checks that the database belongs to this kind of relay, or can be created.
fn check_store(db: &Path, layout: &StoreLayout) -> Result<(), RelayStartError> {
    if !files::may_write(db) {
        return Err(RelayStartError::Store(StoreError::Io.into()));
    }
    SqlStore::check_compatible(db, layout).map_err(RelayStartError::Store)
}

/// Fills in the settings whose defaults the relay derives from other settings.
fn fill_derived_settings(settings: &mut [EffectiveSetting], config: &RelayServerConfig) {
    let mut set_value = |name: &str, value: &str| {
        if let Some(setting) = settings.iter_mut().find(|s| s.name == name) {
            setting.value = Some(value.to_owned());
        }
    };
    if let Ok(id) = config.origin(config.listen.port) {
        set_value("relay-id", id.as_str());
    }
    if let crate::FileStore::Folder(folder) = &config.files.store {
        set_value("files", &printable(folder.as_os_str()));
    }
    if let Some(files) = &config.tls {
        set_value("tls-key", &printable(files.key.as_os_str()));
    }
    if let Some(directory) = &config.directory {
        set_value("deletion-feed", if directory.deletion_feed { "on" } else { "off" });
        set_value("sth-witness", &printable(directory.witness.as_os_str()));
    }
}

fn render_text(settings: &[EffectiveSetting], notes: &[String]) -> String {
    let rows: Vec<_> = settings
        .iter()
        .map(|setting| {
            let source = match setting.source {
                FlagValueSource::Default => "default".to_owned(),
                FlagValueSource::Environment => setting.variable(),
                FlagValueSource::Flag => format!("--{}", setting.name),
            };
            let value = setting.value.clone().unwrap_or_else(|| "none".to_owned());
            [setting.name.clone(), value, source]
        })
        .collect();
    let mut text = table(&rows);
    for note in notes {
        text += &format!("\nNote: {note}.\n");
    }
    text
}

fn render_json(settings: &[EffectiveSetting], notes: &[String], refused: Option<&str>) -> String {
    let settings: Vec<_> = settings
        .iter()
        .map(|s| json!({"name": s.name, "value": s.value, "from": s.source.name()}))
        .collect();
    let mut answer = json!({"ok": refused.is_none(), "settings": settings, "notes": notes});
    if let (Some(refused), Some(members)) = (refused, answer.as_object_mut()) {
        members.insert("refused".to_owned(), refused.into());
    }
    format!("{answer}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::{DirectorySettings, KeyFile, WitnessError};
    use crate::serve::RelayServer;
    use messaging_core::keys::SigningKey;
    use messaging_relay_engine::DirectoryStartError;
    use messaging_runtime::log::{JsonLogger, LogSeverity};
    use tempfile::TempDir;

    #[tokio::test]
    async fn check_config_refuses_an_inconsistent_directory_and_changes_nothing() {
        let folder = TempDir::new().unwrap();
        let witness = folder.path().join("witness");
        let config = |db: &str, epoch_key: u8| RelayServerConfig {
            relay_id: Some("ws://127.0.0.1:8080".parse().unwrap()),
            directory: Some(DirectorySettings {
                issuer: "http://127.0.0.1:1".to_owned(),
                resource: "https://messaging.example".to_owned(),
                org_domains: Vec::new(),
                pace_same_org: false,
                epoch_key: KeyFile::new(SigningKey::from_seed(&[epoch_key; 32])),
                previous_epoch_key: None,
                service_keys: Vec::new(),
                deletion_feed: false,
                witness: witness.clone(),
            }),
            ..RelayServerConfig::loopback(folder.path().join(db))
        };

        let good = config("relay.db", 1);
        check(&good).unwrap();

        let mut settings =
            ["relay-id", "deletion-feed", "sth-witness"].map(|name| EffectiveSetting {
                name: name.to_owned(),
                value: None,
                source: FlagValueSource::Default,
            });
        fill_derived_settings(&mut settings, &good);
        let values = settings.each_ref().map(|setting| setting.value.as_deref());
        assert_eq!(values[1..], [Some("off"), witness.to_str()]);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "it changes nothing");

        let log = JsonLogger::to(LogSeverity::Error, std::io::sink());
        let mut lost = good.clone();
        if let Some(settings) = &mut lost.directory {
            settings.witness = folder.path().join("none").join("witness");
        }
        let refused = RelayServer::start(lost, log.clone()).await.err();
        assert_eq!(refused, Some(RelayStartError::Witness(WitnessError::Io(ErrorKind::NotFound))));
        assert!(!good.db.exists(), "a start that is refused founds no directory");

        let relay = RelayServer::start(good.clone(), log).await.unwrap();
        check(&good).unwrap();
        relay.serve(async {}).await.unwrap();
        check(&good).unwrap();

        let other_key = check(&config("relay.db", 2)).unwrap_err();
        assert_eq!(other_key, RelayStartError::Directory(DirectoryStartError::EpochKey));
        let behind = check(&config("new.db", 1)).unwrap_err();
        let is_behind = matches!(
            behind,
            RelayStartError::Directory(DirectoryStartError::BehindWitness { held: 0, .. })
        );
        assert!(is_behind, "{behind}");

        std::fs::write(&witness, "notes\n").unwrap();
        let damaged = check(&good).unwrap_err();
        assert_eq!(damaged, RelayStartError::Witness(WitnessError::Unreadable { line: 1 }));
    }
}
