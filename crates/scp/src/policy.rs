//! SCP's policy file: reads it again when it changes, and reports on it. An invalid file stops every send.

mod decision;
mod format;

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use messaging_core::input;
use serde::Serialize;
use serde_json::Value;

use crate::ScpServerOptions;
use crate::discovery::ScpSenderAndRecipient;
use crate::error::{ScpErrorKind, ScpResult};
use crate::methods::ScpCallContext;
use crate::params::ScpEmptyParams;
use crate::reach::ScpAgentTreeNode;
use crate::view::ScpPeerList;

pub(crate) use format::ScpPolicy;

const MAX_FILE_BYTES: u64 = 256 << 10;

/// Returns the policy file's path, unless the person chose to ignore it.
pub(crate) fn watched_file(options: &ScpServerOptions) -> Option<PathBuf> {
    if options.ignores_policy { None } else { options.protocol.policy_file() }
}

pub(crate) struct ScpPolicyFile {
    path: Option<PathBuf>,
    state: RefCell<ScpPolicyState>,
}

#[derive(Default)]
struct ScpPolicyState {
    /// The last valid text; `None` without a file.
    text: Option<String>,
    /// The last valid policy. It still hides endpoints while the file is invalid.
    policy: Rc<ScpPolicy>,
    error: Option<String>,
}

impl ScpPolicyFile {
    pub(crate) fn load(path: Option<PathBuf>) -> Self {
        let file = Self { path, state: RefCell::default() };
        file.reload();
        file
    }

    pub(crate) fn reload(&self) {
        let Some(path) = &self.path else { return };
        let mut state = self.state.borrow_mut();
        let result = read_text(path).map_err(|error| error.to_string()).and_then(|text| {
            if text != state.text {
                state.policy =
                    Rc::new(text.as_deref().map(ScpPolicy::parse).transpose()?.unwrap_or_default());
                state.text = text;
            }
            Ok(())
        });
        state.error =
            result.err().map(|why| format!("the policy {} is invalid: {why}", path.display()));
    }

    pub(crate) fn exists(&self) -> bool {
        let state = self.state.borrow();
        state.text.is_some() || state.error.is_some()
    }

    pub(crate) fn current(&self) -> Rc<ScpPolicy> {
        Rc::clone(&self.state.borrow().policy)
    }

    pub(crate) fn error(&self) -> Option<String> {
        self.state.borrow().error.clone()
    }

    /// Errors: `policy_refused` while the file is invalid.
    pub(crate) fn check(&self) -> ScpResult<()> {
        self.error().map_or(Ok(()), |error| Err(ScpErrorKind::PolicyRefused.error(error)))
    }

    /// Returns why a send would be `policy_refused`.
    pub(crate) fn refusal(
        &self,
        fleet: &ScpPeerList,
        from: &ScpAgentTreeNode,
        to: &ScpAgentTreeNode,
    ) -> Option<String> {
        self.error().or_else(|| fleet.policy.pair_refusal(fleet, from, to))
    }
}

/// Returns `None` only if nothing is at the path. A broken link or an unreadable folder is an error.
fn read_text(path: &Path) -> io::Result<Option<String>> {
    let is_missing = |error: io::Error| {
        matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
    };
    if path.symlink_metadata().is_err_and(is_missing) {
        return Ok(None);
    }
    let metadata = path.metadata()?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES {
        return Err(io::Error::other("it must be a regular file of at most 256 KiB"));
    }

    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
    let text =
        input::text(&bytes).map_err(|_| io::Error::other("it is not UTF-8 or UTF-16 text"))?;
    Ok(Some(text.into_owned()))
}

fn policy_path_text(options: &ScpServerOptions) -> Option<String> {
    options.protocol.policy_file().map(|file| file.display().to_string())
}

#[derive(Serialize)]
pub(crate) struct ScpPolicyStatus {
    file: Option<String>,
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// Only for the person, because it names agents that another caller may not see.
    policy: Option<Value>,
}

pub(crate) async fn show(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    _: ScpEmptyParams,
) -> ScpResult<ScpPolicyStatus> {
    let ScpPolicyState { text, error, .. } = &*broker.policy.state.borrow();
    let shown_text = if error.is_none() && me.is_at_terminal() { text.as_deref() } else { None };
    Ok(ScpPolicyStatus {
        file: policy_path_text(&broker.options),
        state: match (error, text) {
            (Some(_), _) => "error",
            (None, Some(_)) => "loaded",
            (None, None) => "open",
        },
        error: error.clone(),
        policy: shown_text.map(serde_json::from_str).transpose()?,
    })
}

#[derive(Serialize)]
pub(crate) struct ScpPolicyDecision {
    allowed: bool,
    reason: Option<String>,
    file: Option<String>,
}

pub(crate) async fn check_pair(
    call: &ScpCallContext<'_>,
    pair: ScpSenderAndRecipient,
) -> ScpResult<ScpPolicyDecision> {
    let (from, to, fleet) = pair.resolve(call).await?;
    let reason = call.broker.policy.refusal(&fleet, &from, &to);
    Ok(ScpPolicyDecision {
        allowed: reason.is_none(),
        reason,
        file: policy_path_text(&call.broker.options),
    })
}
