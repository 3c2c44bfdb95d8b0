//! SCP's policy file and admins. This server has neither, and refuses every send while such a file exists.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::Options;
use crate::error::{Kind, Result};
use crate::fleet::Pair;
use crate::methods::Call;
use crate::params::Nothing;

/// Returns the policy file's path, unless the person chose to ignore it.
pub(crate) fn watched_file(options: &Options) -> Option<PathBuf> {
    if options.ignores_policy { None } else { options.protocol.policy_file() }
}

/// Errors: `policy_refused` while the policy file exists, unless the person chose to ignore it.
pub(crate) fn check(options: &Options) -> Result<()> {
    match watched_file(options).filter(|file| file.symlink_metadata().is_ok()) {
        Some(file) => Err(Kind::PolicyRefused
            .error(format!("{} exists, and this server cannot enforce it", file.display()))),
        None => Ok(()),
    }
}

fn file(options: &Options) -> Option<String> {
    options.protocol.policy_file().map(|file| file.display().to_string())
}

#[derive(Serialize)]
pub(crate) struct Policy {
    file: Option<String>,
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// Always `null`.
    policy: (),
}

pub(crate) async fn show(Call { broker, .. }: &Call<'_>, _: Nothing) -> Result<Policy> {
    let error = check(&broker.options).err().map(|error| error.message);
    Ok(Policy {
        file: file(&broker.options),
        state: if error.is_some() { "error" } else { "open" },
        error,
        policy: (),
    })
}

#[derive(Serialize)]
pub(crate) struct Decision {
    allowed: bool,
    reason: Option<String>,
    file: Option<String>,
}

pub(crate) async fn check_pair(call: &Call<'_>, pair: Pair) -> Result<Decision> {
    pair.resolve(call).await?;
    let reason = check(&call.broker.options).err().map(|error| error.message);
    Ok(Decision { allowed: reason.is_none(), reason, file: file(&call.broker.options) })
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Grant,
    Revoke,
    Ls,
}

#[derive(Deserialize)]
pub(crate) struct Admin {
    action: Action,
}

pub(crate) async fn admin(_: &Call<'_>, params: Admin) -> Result<[(); 0]> {
    match params.action {
        Action::Ls => Ok([]),
        Action::Grant | Action::Revoke => Err(Kind::ScopeRefused
            .error("this server has no admins; the person and ancestors have authority")),
    }
}
