//! `people`: the people of a directory, their devices and their last sign-in.
//! Spec: §15.10

use std::path::{Path, PathBuf};

use clap::Args;
use messaging_core::peer_text::one_line;
use messaging_postgres::{PostgresConfig, ShardName};
use messaging_relay_engine::{
    DIRECTORY_RELAY, ListedDevice, ListedPerson, SignInLimit, list_people,
};
use messaging_runtime::clock;
use messaging_store::SqlStore;
use serde_json::{Value, json};

use super::RelayCommandError;
use super::output::table;
use super::quantity::format_duration;
use crate::config::readers::TrimmingValueParser;

/// List the people of a key directory, with their devices and last sign-in
///
/// Changes nothing, and can run while the relay is running.
#[derive(Debug, Args)]
pub(crate) struct RelayPeopleArgs {
    /// Read this database file, or this postgres:// URL
    #[arg(
        long,
        value_name = "PATH|URL",
        env = "MESSAGING_RELAY_DB",
        hide_env_values = true,
        default_value = "./relay.db"
    )]
    db: String,
    /// Read the PostgreSQL password from this file
    #[arg(long, value_name = "FILE", env = "MESSAGING_RELAY_DB_PASSWORD_FILE")]
    db_password_file: Option<PathBuf>,
    /// Read this shard of the PostgreSQL database
    #[arg(long, value_name = "NAME", env = "MESSAGING_RELAY_SHARD", default_value = "default")]
    shard: ShardName,
    /// Mark devices whose last sign-in is older than this as lapsed; give the relay's value [default: 45]
    #[arg(long, value_name = "DAYS", env = "MESSAGING_RELAY_MAX_SIGN_IN_DAYS", value_parser = TrimmingValueParser(clap::value_parser!(u64)))]
    max_sign_in_days: Option<u64>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl RelayPeopleArgs {
    pub(super) fn run(self) -> Result<String, RelayCommandError> {
        let is_json = self.json;
        let days = self.max_sign_in_days;
        let store = self.open()?;
        let sign_in_limit =
            SignInLimit::of(days, &store.view(), clock::wall()).map_err(unreadable_error)?;
        let people = list_people(&store.view()).map_err(unreadable_error)?;
        Ok(if is_json {
            format!("{}\n", json!({"people": people.iter().map(person_json).collect::<Vec<_>>()}))
        } else if people.is_empty() {
            "Nobody has signed in yet.\n".to_owned()
        } else {
            let header_row =
                ["EMAIL", "ACCOUNT", "LABEL", "DEVICE", "SIGNED IN", "STATE"].map(str::to_owned);
            table(
                &[header_row]
                    .into_iter()
                    .chain(people.iter().flat_map(|one| rows(one, sign_in_limit)))
                    .collect::<Vec<_>>(),
            )
        })
    }

    fn open(self) -> Result<SqlStore, RelayCommandError> {
        if !PostgresConfig::is_url(&self.db) {
            if !Path::new(&self.db).is_file() {
                return Err(unreadable_error("the database file does not exist"));
            }
            let store = SqlStore::open_to_read(Path::new(&self.db), &DIRECTORY_RELAY)
                .map_err(unreadable_error)?;
            return store.ok_or_else(|| unreadable_error("the database cannot be read now"));
        }
        let database = PostgresConfig::new(&self.db, self.shard, self.db_password_file);
        let session = database
            .map_err(|rule| RelayCommandError::usage("--db is invalid", rule))?
            .open_snapshot();
        let session = session
            .map_err(|error| RelayCommandError::failed(error.to_string(), error.remedy()))?;
        SqlStore::open_remote(Box::new(session), &DIRECTORY_RELAY).map_err(unreadable_error)
    }
}

fn unreadable_error(error: impl std::fmt::Display) -> RelayCommandError {
    RelayCommandError::failed(error.to_string(), "give a key directory's database with --db")
}

fn person_json(one: &ListedPerson) -> Value {
    let devices = one.devices.iter().map(|device| {
        json!({"device": device.device, "label": device.label, "signedInAt": device.signed_in_at, "cutOff": device.is_cut_off})
    });
    json!({
        "person": one.person, "account": one.account, "email": one.email, "suspended": one.is_suspended,
        "devices": devices.into_iter().collect::<Vec<_>>(),
    })
}

/// Returns a table row for each of a person's devices, or a single row for a person without
/// devices.
fn rows(one: &ListedPerson, limit: Option<SignInLimit>) -> Vec<[String; 6]> {
    let row = |device: Option<&ListedDevice>| {
        let age = device.map(|device| {
            format!("{} ago", format_duration(clock::wall().since(device.signed_in_at) / 1_000))
        });
        let state = match device {
            _ if one.is_suspended => "suspended",
            Some(device) if device.is_cut_off => "cut off",
            Some(device)
                if limit
                    .is_some_and(|limit| limit.lapse_of(device.signed_in_at) <= clock::wall()) =>
            {
                "lapsed"
            }
            _ => "active",
        };
        let cells = [
            one.email.as_ref().map(|email| email.as_str()),
            one.account.as_ref().map(|account| account.as_str()),
            device.and_then(|device| Some(device.label.as_ref()?.as_str())),
            device.map(|device| device.device.as_str()),
            age.as_deref(),
            Some(state),
        ];
        cells.map(|cell| one_line(cell.unwrap_or("-"), 254))
    };
    if one.devices.is_empty() {
        vec![row(None)]
    } else {
        one.devices.iter().map(Some).map(row).collect()
    }
}
