//! Creates the endpoint for a subagent that runs in its root agent's process.

use std::rc::Rc;

use messaging_core::ids::SessionName;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::peek::SetNote;
use messaging_ipc::shapes::WorkState;
use serde::Deserialize;

use super::ScpClaimedEndpoint;
use super::assign::{ScpClaimOptions, assign_endpoint};
use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpResult};
use crate::origin::ScpClientProcess;
use crate::store::ScpParticipant;
use crate::{link, rules};

#[derive(Deserialize)]
pub(super) struct ScpSubagentClaim {
    id: String,
    #[serde(default)]
    r#type: String,
    #[serde(default)]
    stop: bool,
}

impl ScpSubagentClaim {
    /// Returns `<root>-<type>-<start of the id>`, with the root shortened to fit.
    fn derive_handle(&self, root: &SessionName) -> ScpResult<SessionName> {
        let characters: String =
            self.id.chars().filter(char::is_ascii_alphanumeric).take(6).collect();
        let has_odd_character =
            self.id.contains(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c));
        if characters.is_empty()
            || has_odd_character
            || self.id.len() > 64
            || self.r#type.chars().count() > 64
        {
            let error_message = "a subagent's id has 1 to 64 letters, digits, `_` or `-`, and its type at most 64 characters";
            return Err(ScpError::invalid(error_message));
        }
        let words: Vec<&str> = self
            .r#type
            .split(|c: char| !c.is_ascii_alphanumeric())
            .filter(|word| !word.is_empty())
            .collect();
        let slug = if words.is_empty() { "agent".to_owned() } else { words.join("-") };
        let handle_suffix = format!("-{slug:.16}-{characters}").to_ascii_lowercase();
        Ok(format!("{:.*}{handle_suffix}", 63 - handle_suffix.len(), root.as_str()).parse()?)
    }
}

pub(crate) fn session_key(root: &ScpParticipant, id: &str) -> String {
    format!("sub:{id}:{}", root.session.as_deref().unwrap_or(&root.id))
}

pub(super) async fn claim(
    broker: &Rc<ScpBroker>,
    origin: &ScpClientProcess<'_>,
    root: &ScpParticipant,
    subagent: &ScpSubagentClaim,
    requested: ScpParticipant,
) -> ScpResult<ScpClaimedEndpoint> {
    let handle = subagent.derive_handle(&root.handle)?;
    let session = Some(session_key(root, &subagent.id));
    // The subagent shares the root's process, but the session file (the file that maps that process to a
    // session) stays with the root.
    let requested =
        ScpParticipant { claimed_process: None, client: root.verified_process(), ..requested };
    let Some(row) = broker.endpoints(|row| row.session == session).pop() else {
        if subagent.stop {
            return Err(ScpError::not_found());
        }
        let mut requested =
            ScpParticipant { handle, session, parent: Some(root.id.clone()), ..requested };
        rules::inherit_parent_scope(broker, &mut requested).await?;
        return Ok(ScpClaimedEndpoint {
            id: assign_endpoint(broker, origin, requested, &ScpClaimOptions::default()).await?,
            is_foreign: false,
        });
    };
    let was_done = row.hook_at.is_none();
    let claimed = super::join_endpoint(broker, row, &requested).await?;
    if subagent.stop || was_done {
        let key = link::register(broker, &claimed.id).await?.key;
        let state = if subagent.stop { WorkState::Done } else { WorkState::Working };
        broker
            .call::<ipc::SessionNote>(&SetNote { key, title: None, state: Some(state), now: None })
            .await?;
    }
    if subagent.stop {
        // It goes offline, which releases its session.
        broker.update_endpoint(&claimed.id, |row| row.hook_at = None)?;
    }
    Ok(claimed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_has_the_root_the_type_and_the_start_of_the_id_in_63_characters() {
        let handle = |root: &str, r#type: &str, id: &str| {
            let subagent = ScpSubagentClaim { id: id.into(), r#type: r#type.into(), stop: false };
            subagent.derive_handle(&root.parse().unwrap()).map(|handle| handle.to_string()).ok()
        };
        assert_eq!(handle("api", "Code Review", "A_1-b2c3d4").unwrap(), "api-code-review-a1b2c3");
        assert_eq!(handle("api", "ü", "7").unwrap(), "api-agent-7");
        assert_eq!(handle(&"r".repeat(63), &"t".repeat(64), "abcdefg").unwrap().len(), 63);
        assert_eq!([handle("api", "", "--"), handle("api", "", "a/b")], [None, None]);
    }
}
