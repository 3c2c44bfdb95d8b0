//! Gives a relay's database a team that it lacks, for the admin who is about to host that team.
//! Spec: §4 "Sequencing and forks"

use std::path::Path;

use messaging_core::ids::{Hash, MachineId};
use messaging_core::limits::TTL_MS;
use messaging_core::roster::Roster;
use messaging_core::time::Ms;
use messaging_store::{SqlStore, StoreError, StoreOpenError};

use crate::store::{TEAM_RELAY, initial_meta_records, teams};

/// Stores a whole roster in the database at `path`, which is created if necessary. A team that is there already is left
/// alone, because a running relay may hold it in memory. With `new_host`, only that device may append until the members have moved.
///
/// Errors: those of the database, in which case no entry was stored.
pub fn import_team(
    path: &Path,
    relay_id: &str,
    roster: &Roster,
    new_host: Option<&MachineId>,
    now: Ms,
) -> Result<(), StoreOpenError> {
    let Some(team) = roster.team_id() else { return Ok(()) };
    if has_team(path, team)? == Some(true) {
        return Ok(());
    }

    let store = SqlStore::open(path, &TEAM_RELAY, &initial_meta_records(relay_id))?;
    Ok(import_team_into(&store, roster, new_host, now)?)
}

/// Whether the database at `path` has a team. Returns `None` if a relay must open it before it can be read.
///
/// Errors: those of the database.
pub fn has_team(path: &Path, team: &Hash) -> Result<Option<bool>, StoreOpenError> {
    if !path.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(Some(false));
    }

    let store = SqlStore::open_to_read(path, &TEAM_RELAY)?;
    Ok(store.map(|store| teams::exists(&store.view(), team)).transpose()?)
}

/// Does what [`import_team`] does, in an open database that no relay uses.
///
/// Errors: those of the database, in which case no entry was stored.
pub fn import_team_into(
    store: &SqlStore,
    roster: &Roster,
    new_host: Option<&MachineId>,
    now: Ms,
) -> Result<(), StoreError> {
    let Some(team) = roster.team_id() else { return Ok(()) };
    store.write(|tx| {
        if teams::exists(tx, team)? {
            return Ok(());
        }
        if let Some(host) = new_host {
            teams::start_takeover(tx, team, host, now.plus(TTL_MS))?;
        }
        for entry in roster.entries() {
            teams::append(tx, team, entry, now)?;
        }
        Ok(())
    })
}
