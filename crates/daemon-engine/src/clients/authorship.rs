//! Tells an agent from the person's own program, and a window's server from anything that an agent can start.
//! Spec: §11 "Held messages"

use messaging_core::code::Code;
use messaging_ipc::error::{Reason, Refusal};
use messaging_store::{StoreError, StoreReader};

use super::ipc::IpcConnections;
use crate::engine::DaemonEngine;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::{self, SessionRow};
use crate::store::{session_origins, workers};
use crate::turn::input::{ConnId, SocketTier};

/// Whether a model may have written what a client sends as this session.
///
/// That is so for our MCP server and plugins, which say it when they register, for an SCP endpoint, for a worker, and
/// for any client without evidence of the person.
pub(crate) fn is_agent(
    ipc: &IpcConnections,
    view: &StoreReader<'_>,
    conn: ConnId,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    let origin = session_origins::get(view, session.id)?;
    let has_model = origin.model.is_some() || origin.is_proxied || session.hooks;
    Ok(match session.kind() {
        // The person gave an offer or a share its yes, and a guest's mail stays on this device.
        SessionKind::Offer | SessionKind::Share | SessionKind::Guest => false,
        // Even a plain command, because any script can start one.
        SessionKind::Worker => true,
        SessionKind::Agent if has_model || has_agents_name(view, session)? => true,
        // There, registering has made the client's parent a host.
        SessionKind::Agent if ipc.tier(conn) == Some(SocketTier::Agent) => !ipc.shows_person(conn),
        SessionKind::Agent | SessionKind::Terminal => !ipc.is_positively_person(conn),
    })
}

/// Checks that the person makes a call. Under a supervising host, that host's grant has decided it.
///
/// Errors: `forbidden`.
pub(crate) fn require_person(engine: &DaemonEngine, conn: ConnId) -> Result<(), Refusal> {
    if engine.supervisor.is_some() || engine.ipc.is_positively_person(conn) {
        return Ok(());
    }
    Err(Reason::NeedsPerson.refusal(Code::Forbidden))
}

/// Whether an agent has started a session, and so has chosen its name.
pub(crate) fn has_agents_name(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    let parent = session.tree.parent.map(|id| sessions::get(view, id)).transpose()?.flatten();
    Ok(parent.is_some_and(|parent| parent.kind().has_conversation())
        || !session_origins::get(view, session.id)?.choosers.is_empty())
}

/// Whether a session is a worker that runs a plain command of the person's, and no model.
pub(crate) fn is_persons_command(
    view: &StoreReader<'_>,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    let is_plain_command =
        workers::get(view, session.id)?.is_some_and(|worker| worker.harness.is_none());
    let parent = session.tree.parent.map(|id| sessions::get(view, id)).transpose()?.flatten();
    Ok(is_plain_command && parent.is_some_and(|parent| parent.is_cli()))
}

/// Whether a client is the MCP server of a terminal window that no agent has started, and holds this session.
pub(crate) fn is_windows_server(
    ipc: &IpcConnections,
    view: &StoreReader<'_>,
    conn: ConnId,
    session: &SessionRow,
) -> Result<bool, StoreError> {
    Ok(session.kind() == SessionKind::Agent
        && ipc.tier(conn) == Some(SocketTier::Agent)
        && ipc.session(conn, &session.key_hash) == Some(session.id)
        && ipc.process_ancestry(conn).is_started_by_window
        && !has_agents_name(view, session)?)
}
