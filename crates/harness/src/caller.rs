//! Identifies who runs a process: the person, an agent in its shell, or a script.
//! Spec: §8.2 "Two sockets"
//!
//! The command line, the SCP server and the daemon all use this module. See
//! `docs/decisions/0026-commands-in-an-agents-shell.md`.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{Place, Socket};
use messaging_ipc::call::CallerCheck;
use messaging_ipc::methods::session::{CheckCaller, ProcessRef};
use messaging_ipc::scalars::List;
use messaging_runtime::ancestry::{self, ProcessAncestry, ProcessIdentity};
use messaging_runtime::program::AS_PERSON;

use crate::folder;
use crate::session_file::{self, SessionFileRecord, worker};
use crate::table::Harness;
use crate::table::opencode::SESSION_VARIABLE;

/// Who runs a process.
#[derive(Clone, Debug)]
pub enum ProcessCallerKind {
    /// The person, as [`shows_person`] proves.
    Person,
    /// The agent of this session.
    Agent(Box<SessionFileRecord>),
    /// An agent whose session cannot be determined, because it has several or none in this home.
    SomeAgent,
    /// Any other program. It may be the person's script, or a job that an agent has started.
    Script,
}

impl ProcessCallerKind {
    /// Identifies this process, as a client of the daemon at `place`.
    #[must_use]
    pub fn of_this_process(place: Option<&Place>) -> Self {
        let caller_kind = match ProcessAncestry::current() {
            Some(family) => Self::identify(place, &family),
            None if has_agent_variable() => Self::SomeAgent,
            None => Self::Script,
        };
        // Its own variables are known even if the process table hides them.
        let caller_kind = match caller_kind {
            Self::Script if std::env::var(AS_PERSON).is_ok_and(|value| value == "1") => {
                Self::Person
            }
            other => other,
        };
        // A sandbox may hide a worker's keeper process. So if no session was found, fall back to
        // the environment variable that the keeper sets.
        match caller_kind {
            Self::Agent(_) => caller_kind,
            _ => place
                .and_then(worker::find_by_variable)
                .map_or(caller_kind, |session_file| Self::Agent(Box::new(session_file.record))),
        }
    }

    /// Identifies a process from the process table, this user's files and the daemon at `place`.
    #[must_use]
    pub fn identify(place: Option<&Place>, ancestry: &ProcessAncestry) -> Self {
        let mut session_files =
            place.map(|place| session_file::of_ancestors(place, ancestry)).unwrap_or_default();
        if session_files.is_empty() {
            let inherited_markers = inherited_marker_values(ancestry);
            let conversation_files =
                place.map(|place| session_file::of_conversations(place, &inherited_markers));
            session_files = conversation_files
                .into_iter()
                .flatten()
                .map(|session_file| session_file.record)
                .collect();
        }
        match session_files.pop() {
            Some(record) if session_files.is_empty() => Self::Agent(Box::new(record)),
            Some(_) => Self::SomeAgent,
            None if shows_agent(ancestry)
                || place.is_some_and(|place| daemon_reports_agent(place, ancestry)) =>
            {
                Self::SomeAgent
            }
            None if shows_person(ancestry) => Self::Person,
            None => Self::Script,
        }
    }

    /// Whether the caller is a plain command that the person started as a worker, with no harness in between.
    #[must_use]
    pub fn is_persons_command(&self) -> bool {
        let Self::Agent(record) = self else { return false };
        let mut harness_variables =
            Harness::EVERY.iter().flat_map(|harness| harness.row().variables);
        record.agent.as_str() == "worker"
            && std::env::var_os(worker::PERSONS_COMMAND).is_some()
            && !harness_variables.any(|name| std::env::var_os(name).is_some())
            && !self.is_below_harness()
    }

    /// Whether a harness runs the caller, and not only a plain command that was started as a worker.
    #[must_use]
    pub fn is_below_harness(&self) -> bool {
        let Self::Agent(record) = self else { return false };
        let has_harness = |family: ProcessAncestry| {
            let mut intermediate_processes =
                family.ancestors.iter().take_while(|(process, _)| *process != record.server);
            intermediate_processes.any(|(_, program)| Harness::parse(program).is_some())
        };
        record.agent.as_str() != "worker" || ProcessAncestry::current().is_none_or(has_harness)
    }

    /// Whether the caller is an agent, in which case a model reads the output.
    #[must_use]
    pub const fn is_agent(&self) -> bool {
        matches!(self, Self::Agent(_) | Self::SomeAgent)
    }
}

/// Whether a process that [is no agent's](shows_agent) has evidence of the person: they typed it, or it has
/// `MESSAGING_AS_PERSON=1`.
#[must_use]
pub fn shows_person(family: &ProcessAncestry) -> bool {
    family.is_interactive_job()
        || family.me.variables().iter().any(|(name, value)| name == AS_PERSON && value == "1")
}

/// Whether a process belongs to an agent, without consulting any home, and whether or not its harness is set up. It does
/// if an ancestor is a harness or has run one of this user's agents, or if it or an ancestor has a harness's variable.
#[must_use]
pub fn shows_agent(family: &ProcessAncestry) -> bool {
    let Some((family, runners_variables)) = below_runner(family) else { return false };
    let has_marker = |process: &ProcessIdentity| {
        process.variables().iter().any(|variable| {
            agent_marker_variables().any(|marker| marker == variable.0)
                && !runners_variables.contains(variable)
        })
    };

    has_marker(&family.me)
        || is_below_recorded_host(&family)
        || family.ancestors.iter().any(|(process, program)| {
            is_harness(program)
                || has_marker(process)
                || process.command_names().iter().any(|name| is_harness(name))
        })
}

/// The variable with the process id of the demo or of a test. Those play people in homes of their own, also when an
/// agent runs them.
pub const RUNNER_VARIABLE: &str = "MESSAGING_RUNNER_PID";

/// Leaves out the runner and its ancestors, and returns the variables that it may have passed on. Returns `None` for
/// the runner itself.
///
/// The variable is read from the process that decides, so a client cannot change what the daemon sees. In a release
/// build, only our own executable can be the runner.
fn below_runner(family: &ProcessAncestry) -> Option<(ProcessAncestry, Vec<(String, String)>)> {
    let runner_pid = std::env::var(RUNNER_VARIABLE).ok().and_then(|pid| pid.parse::<u32>().ok());
    let is_runner = |process: &ProcessIdentity| {
        Some(process.pid) == runner_pid
            && (cfg!(debug_assertions) || process.program() == std::env::current_exe().ok())
    };
    if is_runner(&family.me) {
        return None;
    }

    let mut family = family.clone();
    let position = family.ancestors.iter().position(|(process, _)| is_runner(process));
    let outer = family.ancestors.split_off(position.unwrap_or(family.ancestors.len()));
    Some((family, outer.first().map(|(runner, _)| runner.variables()).unwrap_or_default()))
}

/// Whether a program is a harness. An editor is not, because it also starts the person's own terminals.
fn is_harness(program: &str) -> bool {
    Harness::parse(program)
        .is_some_and(|harness| harness != Harness::Cursor && !harness.row().variables.is_empty())
}

fn has_agent_variable() -> bool {
    agent_marker_variables().any(|name| std::env::var_os(name).is_some())
}

fn is_below_recorded_host(family: &ProcessAncestry) -> bool {
    host_records_location().is_some_and(|(folder, world)| {
        family
            .ancestors
            .iter()
            .any(|(process, _)| folder.join(host_record_name(&world, *process)).exists())
    })
}

/// Whether an agent has started a harness's window. [`shows_agent`] cannot tell, because most harnesses start
/// themselves through a launcher of the same name.
fn is_agents_window(window: &ProcessAncestry) -> bool {
    is_below_recorded_host(window)
        || !inherited_marker_values(window).is_empty()
        || window.me.variables().iter().any(|(name, _)| name == SESSION_VARIABLE)
}

/// Whether a process is our MCP server, through which only models write.
#[must_use]
pub fn is_mcp_server(process: ProcessIdentity) -> bool {
    // Linux adds to the name once the file has been replaced.
    let name = process.program().and_then(|path| Some(path.file_name()?.to_str()?.to_owned()));
    name.is_some_and(|name| name.starts_with("messaging-mcp"))
}

/// Whether a process is the direct child of a program in a terminal, which no agent has started. For Codex, the server
/// that its terminal windows share stands for them.
///
/// Both harnesses keep their MCP servers in their own process session, and give each shell command a new one. Windows
/// has no such sessions, so nothing counts there.
#[must_use]
pub fn is_started_by_window(family: &ProcessAncestry) -> bool {
    let Some(((parent, program), earlier)) = family.ancestors.split_first() else { return false };
    cfg!(unix)
        && family.agents_host() == Some(*parent)
        && parent.session_id().is_some_and(|session| family.me.session_id() == Some(session))
        && (parent.reads_terminal() || serves_codex_windows(*parent, program, family.me))
        && !is_agents_window(&ProcessAncestry { me: *parent, ancestors: earlier.to_vec() })
}

/// Whether `server` is Codex's shared server, and the person has started each Codex window in its `child`'s folder. An
/// editor's or a script's own server talks on its standard input, and has no `--listen`.
fn serves_codex_windows(server: ProcessIdentity, program: &str, child: ProcessIdentity) -> bool {
    let command = Harness::Codex.row().command;
    let is_shared = program == command
        && server.arguments().windows(2).any(|pair| pair == ["--listen", "unix://"]);
    let Some(folder) = is_shared.then(|| child.folder()).flatten() else { return false };

    let windows = ancestry::window_processes(command, &folder);
    let is_persons = |window: &ProcessIdentity| {
        ProcessAncestry::of(window.pid).is_some_and(|family| !is_agents_window(&family))
    };
    !windows.is_empty() && windows.iter().all(is_persons)
}

/// Lists the environment variables that mark a process as an agent's command. A service that an
/// agent starts must not inherit them.
pub fn agent_marker_variables() -> impl Iterator<Item = &'static str> {
    Harness::EVERY
        .iter()
        .flat_map(|harness| harness.row().variables)
        .copied()
        .chain([worker::VARIABLE, messaging_runtime::group::VARIABLE])
}

/// Returns the values of the marker variables that an orphaned job has inherited.
pub(crate) fn inherited_marker_values(family: &ProcessAncestry) -> Vec<String> {
    family
        .job_variables()
        .into_iter()
        .filter(|(name, _)| agent_marker_variables().any(|mark| mark == name))
        .map(|(_, value)| value)
        .collect()
}

/// Asks the daemon whether the process belongs to an agent. The daemon also knows agents whose
/// clients write no session file.
fn daemon_reports_agent(place: &Place, family: &ProcessAncestry) -> bool {
    let query_daemon = || {
        let ancestor_refs = family
            .ancestors
            .iter()
            .map(|(process, _)| ProcessRef { pid: process.pid, start: process.start });
        let check_params = CheckCaller { ancestors: List::new(ancestor_refs.collect()).ok()? };
        let mut daemon = Blocking::connect_to_any_version(
            place,
            Socket::Agent,
            Instant::now() + RESPONSE_TIMEOUT,
        )
        .ok()?;
        daemon.call::<CallerCheck>(&check_params).ok()
    };
    // Treat a failed call as "not an agent", so that the person can still stop a daemon that hangs.
    query_daemon().is_some_and(|checked| checked.agent)
}

/// Records, for all of this user's homes, that a process runs an agent. Deletes the records of
/// exited processes.
pub(crate) fn record_host(host: ProcessIdentity) {
    let Some((folder, world)) =
        host_records_location().filter(|(folder, _)| folder::prepare(folder))
    else {
        return;
    };
    for entry in std::fs::read_dir(&folder).into_iter().flatten().flatten() {
        let name = entry.file_name().into_string().unwrap_or_default();
        // A record with another prefix may belong to a running container that shares this folder.
        let process =
            name.strip_prefix(&world).and_then(|rest| rest.strip_prefix('.')?.split_once('.'));
        let process = process.and_then(|(pid, start)| {
            Some(ProcessIdentity { pid: pid.parse().ok()?, start: start.parse().ok()? })
        });
        let is_old = || {
            entry
                .metadata()
                .and_then(|metadata| metadata.modified())
                .is_ok_and(|at| at.elapsed().is_ok_and(|age| age > MONTH))
        };
        if process.map_or_else(is_old, |process| !process.is_running()) {
            // On failure, the next agent retries.
            let _ = std::fs::remove_file(entry.path());
        }
    }
    // Ignore errors: even without this record, the agent's own home and daemon still recognize it.
    let _ = folder::open(&folder.join(host_record_name(&world, host)), true);
}

/// Deletes the records of processes that run agents, and any folders that this leaves empty.
pub fn forget_hosts() {
    let Some((folder, _)) = host_records_location() else { return };
    let _ = std::fs::remove_dir_all(&folder);
    let _ = folder.ancestors().skip(1).take(3).try_for_each(std::fs::remove_dir);
}

/// Returns the folder that records which processes run agents, and a name for the boot or container
/// in which their PIDs are valid.
///
/// The path depends only on the home folder, because a harness may hide other variables from its
/// server.
fn host_records_location() -> Option<(PathBuf, String)> {
    let user_home = std::env::var_os(if cfg!(windows) { "USERPROFILE" } else { "HOME" })?;
    let folder = PathBuf::from(user_home).join(".local/state/messaging/hosts");
    Some((folder, session_file::short_hash(ancestry::pid_scope()?)?))
        .filter(|(folder, _)| folder.is_absolute())
}

fn host_record_name(world: &str, process: ProcessIdentity) -> String {
    format!("{world}.{}.{}", process.pid, process.start)
}

/// How long the daemon has to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a record from another boot or container is kept.
const MONTH: Duration = Duration::from_secs(30 * 86_400);
