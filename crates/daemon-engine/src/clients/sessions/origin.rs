//! Finds the agents below whose processes a session is registered, so that a new name escapes none of their limits.
//! Spec: §8.2 "Sessions"

use messaging_core::code::Code;
use messaging_ipc::methods::session::{ProcessRef, ProxiedClient};
use messaging_ipc::shapes::WorkerScope;
use messaging_store::{StoreError, StoreReader};

use super::{NewSessionOptions, mailbox};
use crate::clients::ipc::IpcConnections;
use crate::clients::lineage;
use crate::store::session_kind::SessionKind;
use crate::store::session_origins::{self, SessionOrigin, StoredProcess};
use crate::store::sessions::{self, SessionId, SessionRow};
use crate::turn::ctx::{CallError, CallResult};
use crate::turn::input::{ConnId, ProcessId, SocketTier};

/// A session that has not ended, with its origin.
type EnclosingAgent = (SessionRow, SessionOrigin);

/// Sets the origin in `options`, and places a new session below the scoped SCP endpoint whose process started it.
///
/// Errors: `forbidden` below an endpoint whose limits the daemon cannot pass on.
pub(crate) fn trace(
    view: &StoreReader<'_>,
    ipc: &mut IpcConnections,
    conn: ConnId,
    known: Option<&SessionRow>,
    proxied: Option<ProxiedClient>,
    options: &mut NewSessionOptions,
) -> CallResult<()> {
    let mut client = ipc.process_ancestry(conn);
    let stored = |process: ProcessId| (process.pid, process.start);
    let processes: Vec<_> =
        client.process.into_iter().chain(client.ancestors.iter().copied()).map(stored).collect();
    let is_agent_socket = ipc.tier(conn) == Some(SocketTier::Agent);
    if let Some(known) = known {
        options.origin = session_origins::get(view, known.id)?;
    }
    // In a container, process 1 looks like the host of a server that it has adopted. Every command descends from it,
    // so the person's own would count as that agent's.
    let first_ancestry = &options.origin.ancestry;
    let is_adopted = first_ancestry.first() == processes.first() && *first_ancestry != processes;
    if is_adopted && client.host.is_some_and(|host| host.pid == 1) {
        client.host = None;
        ipc.forget_host(conn);
    }

    if !is_agent_socket
        && let Some(proxied) = proxied
        && !ipc.is_in_agents_shell(conn)
        && !client.process.is_some_and(|process| ipc.is_agent_process(&process))
    {
        trace_proxied(view, proxied, &mut options.origin)?;
        let is_limited = proxied.has_rules || proxied.scope.is_some();
        // A limited endpoint's children must not count as the person. The proxy itself has to.
        if let Some((pid, start)) =
            options.origin.process.filter(|process| is_limited && !processes.contains(process))
        {
            ipc.add_host(ProcessId { pid, start });
        }
        return Ok(());
    }

    let is_open = known.is_some_and(|known| known.closed_at.is_none());
    let is_traced = options.origin.is_proxied
        || options.origin.process.is_some_and(|process| processes.contains(&process));
    if options.agent.as_str() == mailbox::NAME || (is_open && (is_traced || !is_agent_socket)) {
        return Ok(());
    }

    let mut agents = agents_of(view, &processes, known)?;
    if !is_open {
        inherit_endpoint_limits(&agents, options)?;
    }

    // On the admin socket, the client may be the person's own program.
    let host = if is_agent_socket { client.host.map(stored) } else { None };
    let depth = if options.hooks.is_some() {
        // A hook runs in a shell, so only the servers of its harness tell their depth.
        agents
            .iter()
            .filter(|(_, origin)| origin.process == host)
            .map(|(_, origin)| origin.depth)
            .min()
    } else {
        processes
            .iter()
            .position(|process| Some(*process) == host)
            .map(|index| index.saturating_sub(1))
    };
    let is_hook = options.hooks.is_some();
    let is_new = !is_open || options.origin.awaits_server;
    // Any command can say that it is a hook, so it must use the name of one of the harness's servers.
    let is_windows_hook = options.origin.process == host
        || (!is_new && options.origin.choosers.is_empty())
        || agents.iter().any(|(row, origin)| {
            origin.process == host
                && (row.name == options.name || row.wished.as_ref() == Some(&options.name))
        });
    options.origin.shares_hosts_session = client.shares_hosts_session && !is_hook;
    agents.retain(|agent| {
        let is_window =
            if is_hook { is_windows_hook } else { is_other_window(agent, depth, options) };
        agent.1.process != host || !is_window
    });

    let origin = &mut options.origin;
    let is_in_hosts_shell = (is_new || !origin.choosers.is_empty())
        && agents.iter().any(|(_, other)| other.process == host);
    origin.process = if is_in_hosts_shell { client.process.map(stored) } else { depth.and(host) };
    origin.depth = depth.unwrap_or_default();
    if is_new {
        // A window's hook may run before its server has registered.
        if origin.awaits_server
            && !is_hook
            && host.is_some_and(|host| origin.ancestry.contains(&host))
        {
            origin.choosers.clear();
        }
        origin.awaits_server = is_hook && is_in_hosts_shell;
        origin.ancestry = processes;
        add_choosers(view, &agents, origin)?;
    }
    Ok(())
}

/// Lists the sessions that an endpoint's process registered before the endpoint got its present
/// limit, each with the scope to which it must be narrowed. Call it before `origin` is stored.
pub(crate) fn sessions_to_narrow(
    view: &StoreReader<'_>,
    endpoint: &SessionRow,
    origin: &SessionOrigin,
) -> Result<Vec<(SessionId, WorkerScope)>, StoreError> {
    let mut found = Vec::new();
    let (Some(process), Some(scope)) = (origin.process, origin.process_scope) else {
        return Ok(found);
    };
    // A repeated report must not undo the person's widening.
    if session_origins::get(view, endpoint.id)? == *origin {
        return Ok(found);
    }

    for row in sessions::open(view)? {
        let other = session_origins::get(view, row.id)?;
        // Ancestry alone would let an endpoint limit the person's open windows, by naming their terminal.
        let is_below = other.process == Some(process)
            || (other.ancestry.contains(&process) && other.choosers.contains(&endpoint.name));
        if is_below && !other.is_proxied && row.tree.scope.unwrap_or(WorkerScope::Team) > scope {
            found.push((row.id, scope));
        }
    }
    Ok(found)
}

/// Whether a harness itself started a further session: in the same way as this agent's server, and not under a second name for a running agent's folder.
fn is_other_window(
    (row, origin): &EnclosingAgent,
    depth: Option<usize>,
    options: &NewSessionOptions,
) -> bool {
    let is_second_name = row.kept_at.is_none()
        && row.folder.is_some()
        && row.folder == options.folder
        && row.wished.as_ref() != Some(&options.name);
    // A shell that became the server with `exec` keeps the process session that its harness gave it.
    let has_left_session = origin.shares_hosts_session && !options.origin.shares_hosts_session;
    depth <= Some(origin.depth) && !is_second_name && !has_left_session
}

/// Takes the origin from a proxy's description of its client.
fn trace_proxied(
    view: &StoreReader<'_>,
    client: ProxiedClient,
    origin: &mut SessionOrigin,
) -> Result<(), StoreError> {
    let stored = |process: ProcessRef| (process.pid, process.start);
    origin.is_proxied = true;
    origin.has_proxy_rules = client.has_rules;
    origin.process = client.process.map(stored);
    origin.process_scope = if client.has_rules { Some(WorkerScope::None) } else { client.scope };

    // A proxy keeps the key when the name gets a new holder.
    let started_by = client.started_by.map(stored);
    if origin.started_by != started_by {
        origin.started_by = started_by;
        origin.choosers.clear();
        add_choosers(view, &agents_of(view, started_by.as_slice(), None)?, origin)?;
    }
    Ok(())
}

/// Lists the agents that run in these processes, in the same order.
fn agents_of(
    view: &StoreReader<'_>,
    processes: &[StoredProcess],
    except: Option<&SessionRow>,
) -> Result<Vec<EnclosingAgent>, StoreError> {
    let mut agents = Vec::new();
    if processes.is_empty() {
        return Ok(agents);
    }

    let position = |origin: &SessionOrigin| {
        processes.iter().position(|process| Some(*process) == origin.process)
    };
    for row in sessions::open(view)? {
        let origin = session_origins::get(view, row.id)?;
        if position(&origin).is_some() && except.is_none_or(|except| except.id != row.id) {
            agents.push((row, origin));
        }
    }
    agents.sort_by_key(|(row, origin)| (position(origin), row.id));
    Ok(agents)
}

fn inherit_endpoint_limits(
    agents: &[EnclosingAgent],
    options: &mut NewSessionOptions,
) -> CallResult<()> {
    if agents.iter().any(|(_, origin)| origin.has_proxy_rules) {
        return Err(CallError::refused(
            Code::Forbidden,
            "this process belongs to an agent with SCP rules, which a new session would bypass; use its SCP tools",
        ));
    }

    let is_scoped_endpoint = |(row, origin): &&EnclosingAgent| {
        origin.is_proxied && row.tree.scope.is_some_and(|scope| scope < WorkerScope::Team)
    };
    if let Some((endpoint, _)) = agents.iter().find(is_scoped_endpoint) {
        options.tree.parent = options.tree.parent.or(Some(endpoint.id));
        options.tree.scope = options.tree.scope.into_iter().chain(endpoint.tree.scope).min();
    }
    Ok(())
}

fn add_choosers(
    view: &StoreReader<'_>,
    agents: &[EnclosingAgent],
    origin: &mut SessionOrigin,
) -> Result<(), StoreError> {
    for (row, _) in agents {
        origin.choosers.insert(row.name.clone());
        origin.choosers.extend(lineage::name_choosers(view, row.id)?);
        for ancestor in lineage::ancestors(view, row.id)? {
            let agent =
                sessions::get(view, ancestor)?.filter(|row| row.kind() != SessionKind::Terminal);
            origin.choosers.extend(agent.map(|row| row.name));
        }
    }
    Ok(())
}
