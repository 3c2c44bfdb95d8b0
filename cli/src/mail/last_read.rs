//! Remembers the mail that the person read last, because they expect `reply` to follow it up.
//! Spec: §11

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_runtime::{clock, files};
use serde::{Deserialize, Serialize};

use crate::context::CliContext;

/// The record's name in the home.
pub(crate) const FILE: &str = "last-read.json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LastRead {
    pub(crate) id: Ulid,
    pub(crate) shown_at: Ms,
}

/// Records that mail is shown to the person.
pub(crate) fn record(context: &CliContext, id: Ulid) {
    if !context.globals.json
        && !context.caller().is_agent()
        && let Ok(home) = context.home()
        && let Ok(bytes) = serde_json::to_vec(&LastRead { id, shown_at: clock::wall() })
        && files::replace(&home.join(FILE), &bytes).is_err()
    {
        // A full disk must not keep the person from reading, nor leave an older record.
        let _ = std::fs::remove_file(home.join(FILE));
    }
}

impl LastRead {
    pub(crate) fn load(context: &CliContext) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(context.home().ok()?.join(FILE)).ok()?).ok()
    }
}
