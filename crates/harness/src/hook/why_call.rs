//! Refuses a call of `messaging_why`, or leaves its ticket.
//! Spec: §11 "Answers"

use std::time::Instant;

use messaging_ipc::call::WhyCheck;
use messaging_ipc::methods::why::{CheckWhy, WhyRefusal};
use serde_json::Value;

use super::{CALLS, CONNECT_TIMEOUT, HookHandler};
use crate::session_file::LoadedSessionFile;
use crate::{approval, why_tool};

impl HookHandler<'_> {
    /// Returns the output that denies the event's call, if it is one of `messaging_why` that may not run.
    pub(super) fn refuse_why_call(
        &self,
        session_file: Option<&LoadedSessionFile>,
    ) -> Option<Value> {
        let call = self.event.call.as_ref()?;
        let server = call.tool.strip_suffix(why_tool::TOOL)?;
        if !server.is_empty() && !server.contains("messaging") {
            return None;
        }

        let deny = self.harness.row().hooks.deny;
        if self.event.is_subagents {
            return Some(deny(why_tool::IN_SUBAGENT));
        }
        let (cause, step) =
            why_tool::describe_refusal(self.admit_why_call(session_file, &call.input).err()?);
        Some(deny(&format!("Refused: {cause}. Next: {step}")))
    }

    fn admit_why_call(
        &self,
        session_file: Option<&LoadedSessionFile>,
        arguments: &Value,
    ) -> Result<(), WhyRefusal> {
        let session_file = session_file.ok_or(WhyRefusal::Unknown)?;

        let mut daemon = super::connect(self.place, Instant::now() + CONNECT_TIMEOUT)
            .ok_or(WhyRefusal::Unknown)?;
        daemon.set_deadline(Instant::now() + CALLS / 2);
        let access = daemon.call::<WhyCheck>(&CheckWhy::new(session_file.record.key.clone()));
        if let Some(refusal) = access.or(Err(WhyRefusal::Unknown))?.refusal {
            return Err(refusal);
        }

        approval::write_ticket(session_file, why_tool::ticket_text(arguments), false)
            .ok_or(WhyRefusal::Unknown)
    }
}
