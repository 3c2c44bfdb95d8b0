//! Verifies session tickets, which name the session, the agent and the lifetime of a registration.
//! Spec: §8.11 "Session tickets", "One registration per agent", "Renewal"

use messaging_core::code::Code;
use messaging_core::host_grant::SessionTicket;
use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::session::Register;

use super::SupervisingHostState;
use crate::events::LogEvent;
use crate::store::sessions::{self, SessionLease, SessionRow};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// The text of `ticket_invalid` for an expired ticket.
pub(crate) const LAPSED: &str = "the session's ticket expired: register again with a new ticket";

impl SupervisingHostState {
    /// Verifies a registration's ticket, and returns the session's name and owner.
    ///
    /// Cost: one signature check. Errors: `ticket_required` and `ticket_invalid`, both logged;
    /// `invalid_request` if the call names a host to wake; `forbidden` for a terminal's mailbox.
    pub(crate) fn verify_session_ticket(
        &self,
        cx: &mut TurnContext<'_, '_>,
        params: &Register,
    ) -> CallResult<(SessionName, SessionLease)> {
        let ticket = params.ticket.as_ref().map(|ticket| ticket.expose());
        let name = params.name.as_ref().map(SessionName::as_str);
        let verify_result = self.host.action_key.verify_ticket(ticket, name, cx.wall());
        let SessionTicket { agt, name, exp } =
            verify_result.map_err(|failure| refuse_ticket(cx, failure.code, failure.at))?;
        if params.host.is_some() {
            let error_message = "the daemon's host wakes its agents itself";
            return Err(Refusal::field("host", error_message).into());
        }
        if params.agent.as_str() == "cli" {
            // Tickets are for agents, and a terminal's mailbox belongs to the person.
            return Err(CallError::with_reason(Code::Forbidden, Reason::AgentsShell));
        }
        Ok((name, SessionLease { agt, until: Ms(exp.saturating_mul(1_000)) }))
    }
}

/// Checks that a key may register this name for this agent. A key stays bound to its agent, and to
/// its name while its session is open.
///
/// Errors: `ticket_invalid`, logged.
pub(crate) fn check_key(
    cx: &mut TurnContext<'_, '_>,
    known: Option<&SessionRow>,
    name: &SessionName,
    lease: &SessionLease,
) -> CallResult<()> {
    match known {
        Some(row) if !belongs_to_agent(row, lease) => {
            Err(refuse_ticket(cx, Code::TicketInvalid, "agent"))
        }
        Some(row) if row.closed_at.is_none() && row.name != *name => {
            Err(refuse_ticket(cx, Code::TicketInvalid, "name"))
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the same agent's disconnected session, whose name and mail a new key takes over. `None`
/// if the name is free.
///
/// Errors: `ticket_invalid` for another agent's name, `invalid_state` for a live session's name;
/// both logged.
pub(crate) fn predecessor(
    cx: &mut TurnContext<'_, '_>,
    name: &SessionName,
    lease: &SessionLease,
) -> CallResult<Option<SessionRow>> {
    match sessions::by_name(cx.tx, name)? {
        Some(holder) if !belongs_to_agent(&holder, lease) => {
            Err(refuse_ticket(cx, Code::TicketInvalid, "agent"))
        }
        Some(holder) if holder.kept_at.is_none() => {
            Err(refuse_ticket(cx, Code::InvalidState, "name"))
        }
        holder => Ok(holder),
    }
}

/// Whether a session belongs to this agent. A session created before the home had a supervising
/// host belongs to no agent.
fn belongs_to_agent(row: &SessionRow, lease: &SessionLease) -> bool {
    row.lease.as_ref().is_some_and(|held| held.agt == lease.agt)
}

fn refuse_ticket(cx: &mut TurnContext<'_, '_>, code: Code, reason: &'static str) -> CallError {
    cx.log(LogEvent::TicketRefused { reason });
    match code {
        Code::TicketRequired => {
            CallError::refused(code, "a session needs a ticket from the daemon's host")
        }
        Code::InvalidState => {
            CallError::refused(code, "a running session with another key already has this name")
        }
        _ => Refusal::new(code, format!("the session's ticket was rejected: {reason}")).into(),
    }
}
