//! Finds the team of a process. A running agent keeps the team in whose home it has a session file.
//! Spec: §11 "Several teams"

use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_runtime::ancestry::{ProcessAncestry, ProcessIdentity};
use messaging_runtime::home_file::HomeFileError;
use messaging_runtime::variables::variable;

use super::{ListedTeam, TeamTable};
use crate::caller::inherited_marker_values;
use crate::hook_state::read_unlocked;
use crate::input::HookEvent;
use crate::session_file::{self, LoadedSessionFile};
use crate::table::Harness;

/// What a process does for the harness that may have started it.
#[derive(Clone, Copy, Debug)]
pub enum TeamSeeker<'a> {
    /// It is a command, of the person or in an agent's shell.
    Command,
    /// It is an MCP server.
    Server(Option<Harness>),
    /// It is a hook or a waiter, with the id of its conversation if it knows that.
    Hook(Harness, Option<&'a str>),
}

/// Where a hook finds its daemon.
#[derive(Clone, Debug)]
pub enum DaemonLocation {
    /// An option or a variable names it.
    Named(Place),
    /// This first home's table decides, if it has one.
    ByTeam(PathBuf),
}

/// The session files whose servers are running, in all teams.
struct RunningSessions<'t>(Vec<(&'t ListedTeam, LoadedSessionFile)>);

impl DaemonLocation {
    /// Takes the options `--home` and `--run`, or else their variables. Returns `None` if those cannot be used.
    pub(crate) fn of_this_process(home: Option<PathBuf>, run: Option<PathBuf>) -> Option<Self> {
        let path_in = |name| variable(name).map(PathBuf::from);
        let run = run.or_else(|| if home.is_none() { path_in("MESSAGING_RUN") } else { None });
        let place = match (run, home.or_else(|| path_in("MESSAGING_HOME"))) {
            (Some(run), _) => Place::run(&std::path::absolute(run).ok()?),
            (None, Some(home)) => Place::home(&std::path::absolute(home).ok()?),
            (None, None) => {
                return Some(Self::ByTeam(
                    std::path::absolute(std::env::home_dir()?.join(".messaging")).ok()?,
                ));
            }
        };
        let uid = match variable("MESSAGING_DAEMON_UID") {
            Some(text) => Some(text.to_str()?.parse().ok()?),
            None => None,
        };
        Some(Self::Named(place.trusting(uid)))
    }

    /// Returns the home that has the debug log.
    pub(crate) fn first_home(&self) -> Option<PathBuf> {
        match self {
            Self::Named(place) => place.home_folder().map(Path::to_owned),
            Self::ByTeam(home) => Some(home.clone()),
        }
    }

    /// Returns `None` if the table is damaged.
    pub(crate) fn for_hook(&self, harness: Harness, event: Option<&HookEvent>) -> Option<Place> {
        let first_home = match self {
            Self::Named(place) => return Some(place.clone()),
            Self::ByTeam(first_home) => first_home,
        };
        let find = || {
            let Some(table) = TeamTable::read(first_home)? else {
                return Ok(Place::home(first_home));
            };
            let folder =
                event.and_then(|event| event.cwd.clone()).or_else(|| std::env::current_dir().ok());
            let seeker = TeamSeeker::Hook(harness, event.map(|event| event.conversation.as_str()));
            Ok(table.place_of(table.of_this_process(seeker, folder.as_deref())?))
        };
        find()
            .inspect_err(|HomeFileError(cause)| tracing::debug!(event = "hook.no_team", cause))
            .ok()
    }
}

impl TeamTable {
    /// Returns the team of the running agent that this process belongs to, or else that of `folder`.
    ///
    /// Errors: the process could belong to agents of several teams, or its folder is gone.
    pub fn of_this_process(
        &self,
        seeker: TeamSeeker<'_>,
        folder: Option<&Path>,
    ) -> Result<&ListedTeam, HomeFileError> {
        let family = ProcessAncestry::current();
        let running = family.map(|family| self.of_running_agent(&family, seeker, folder));
        let team = running.transpose()?.flatten().or_else(|| Some(self.of_folder(folder?)));
        team.ok_or(HomeFileError("the current folder is gone, so its team is unknown".to_owned()))
    }

    fn of_running_agent(
        &self,
        family: &ProcessAncestry,
        seeker: TeamSeeker<'_>,
        folder: Option<&Path>,
    ) -> Result<Option<&ListedTeam>, HomeFileError> {
        let files_of = |team| {
            session_file::all(&self.place_of(team)).into_iter().map(move |file| (team, file))
        };
        let sessions = RunningSessions(self.rows().flat_map(files_of).collect());
        // A server replaces itself at an upgrade.
        if let Some(team) = sessions.team_where(|file| file.record.server == family.me) {
            return Ok(Some(team));
        }

        let mut conversations = session_file::conversations_in_variables();
        let shares_host = match seeker {
            TeamSeeker::Command => false,
            TeamSeeker::Server(harness) => harness.is_none_or(serves_several_folders),
            TeamSeeker::Hook(harness, id) => {
                conversations.extend(id.map(str::to_owned));
                serves_several_folders(harness)
            }
        };
        let is_named =
            |file: &LoadedSessionFile| conversations.iter().any(|id| file.is_for_conversation(id));

        for (host, _) in &family.ancestors {
            let is_its = |file: &LoadedSessionFile| file.host() == Some(*host);
            let team = if !shares_host || family.parent_program() != Some(*host) {
                let named = sessions.team_where(|file| is_its(file) && is_named(file));
                named.map_or_else(|| self.only_team_of(*host, &sessions), |team| Ok(Some(team)))?
            } else if matches!(seeker, TeamSeeker::Hook(..)) {
                let named = sessions.team_where(|file| is_its(file) && is_named(file));
                named.or_else(|| self.of_new_conversation(*host, &sessions, folder?))
            } else {
                None
            };
            if team.is_some() {
                return Ok(team);
            }
        }

        // A job in the background outlives its shell, and Qwen Code runs one hook below a process of its own.
        let ids = match seeker {
            TeamSeeker::Command => inherited_marker_values(family),
            TeamSeeker::Hook(_, id) if !shares_host => Vec::from_iter(id.map(str::to_owned)),
            _ => Vec::new(),
        };
        Ok(sessions.team_where(|file| ids.iter().any(|id| file.is_for_conversation(id))))
    }

    /// Returns the team of a host's agents. Between two of its servers, their leftover files tell.
    fn only_team_of<'t>(
        &'t self,
        host: ProcessIdentity,
        sessions: &RunningSessions<'t>,
    ) -> Result<Option<&'t ListedTeam>, HomeFileError> {
        let running = sessions.0.iter().filter(|(_, file)| file.host() == Some(host));
        let mut teams: Vec<_> = running.map(|(team, _)| *team).collect();
        if teams.is_empty() {
            teams.extend(
                self.rows().filter(|team| session_file::has_any_of(&self.place_of(team), host)),
            );
        }
        teams.dedup();
        match teams[..] {
            [] => Ok(None),
            [team] => Ok(Some(team)),
            _ => Err(HomeFileError("this shell belongs to agents of several teams".to_owned())),
        }
    }

    /// Returns the team of the server in a folder. That server may have started before the folder changed its team.
    fn of_new_conversation<'t>(
        &'t self,
        host: ProcessIdentity,
        sessions: &RunningSessions<'t>,
        folder: &Path,
    ) -> Option<&'t ListedTeam> {
        let folder = messaging_runtime::files::destination(folder);
        let is_here = |file: &LoadedSessionFile| {
            file.host() == Some(host) && file.record.cwd.as_ref() == Some(&folder)
        };
        let is_free = |file: &LoadedSessionFile| read_unlocked(&file.shown).conversation.is_none();
        let here = sessions.0.iter().filter(|(_, file)| is_here(file));
        here.max_by_key(|(_, file)| (is_free(file), file.record.server.start))
            .map(|(team, _)| *team)
    }
}

impl<'t> RunningSessions<'t> {
    fn team_where(&self, is_meant: impl Fn(&LoadedSessionFile) -> bool) -> Option<&'t ListedTeam> {
        self.0.iter().find(|(_, file)| is_meant(file)).map(|(team, _)| *team)
    }
}

/// Whether one process of a harness may run the agents of several windows, as an editor does.
fn serves_several_folders(harness: Harness) -> bool {
    !harness.runs_unattended() || harness.row().hooks.shares_server
}
