//! The command line and environment of `messaging-mcp`.
//! Spec: §11

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Parser;
use messaging_client::Place;
use messaging_core::ids::{ChannelName, ClientKind, PersonId, SessionName};
use messaging_core::input;
use messaging_harness::attach::AttachmentPolicy;
use messaging_harness::table::Harness;
use messaging_harness::teams::{ListedTeam, TeamSeeker, TeamTable};
use messaging_harness::workspace::AgentWorkspace;
use messaging_runtime::home_file::HomeFileError;
use messaging_runtime::variables::variable;
use messaging_tools::{ANSWER_BYTES, LEAST_ANSWER_BYTES};

/// Run an MCP server that lets a coding agent send and read messages
///
/// An MCP client starts this program and talks to it on standard input and output; logs go to
/// standard error. The server registers one session with the daemon and reconnects automatically.
/// It starts a daemon only with --start-daemon. Requests over 4 MiB are refused.
///
/// Environment: MESSAGING_HOME and MESSAGING_RUN locate the daemon unless the options are given.
/// MESSAGING_DAEMON_UID trusts the daemon of one more user. MESSAGING_SESSION_NAME sets the session
/// name. MESSAGING_SESSION_TICKET is the path of a host's session ticket.
#[derive(Debug, Parser)]
#[command(name = "messaging-mcp", version, verbatim_doc_comment)]
pub(crate) struct McpServerArgs {
    /// Use this home folder [default: that of the current folder's team, or ~/.messaging]
    #[arg(long, value_name = "DIR")]
    home: Option<PathBuf>,
    /// Look for the daemon's sockets here instead of in the home
    #[arg(long, value_name = "DIR")]
    run: Option<PathBuf>,
    /// Start the daemon first, unless it is running
    #[arg(long, conflicts_with = "run")]
    pub(crate) start_daemon: bool,
    /// Register the session under this name [default: the ticket's name, or mcp]
    #[arg(long, value_name = "SESSION", value_parser = name)]
    name: Option<SessionName>,
    /// Without --name or MESSAGING_SESSION_NAME, register under the name of the repository or worktree
    #[arg(long)]
    name_from_folder: bool,
    /// Set the kind of agent that contacts see
    #[arg(long, value_name = "KIND", default_value = "mcp", value_parser = parse_client_kind)]
    pub(crate) agent: ClientKind,
    /// Let the agent use this channel; repeatable
    #[arg(long = "channel", value_name = "NAME", value_parser = parse_channel)]
    pub(crate) channels: Vec<ChannelName>,
    /// Let the agent write to this person's chat, as it may to yours; repeatable
    #[arg(long = "person", value_name = "NAME", value_parser = parse_person)]
    pub(crate) persons: Vec<PersonId>,
    /// Push new messages that ask for a wake-up to the client, if it supports channels (Claude Code started with this
    /// channel)
    #[arg(long)]
    pub(crate) push: bool,
    /// Add the tools that start and control workers. They run outside the client's sandbox
    #[arg(long)]
    pub(crate) workers: bool,
    /// Refuse to attach a file by its path, or to save one, unless our hook made the client ask about that call
    #[arg(long, conflicts_with = "allow_files")]
    pub(crate) ask_files: bool,
    /// Let even a worker attach files by their path, and save them, without a question
    #[arg(long)]
    pub(crate) allow_files: bool,
    /// Let mail start a turn where no hook can: in a new Codex window, in Qwen Code, and in an editor on the Agent SDK
    #[arg(long)]
    pub(crate) wake: bool,
    /// Register as a headless run, which inherits no closed window's address or mail. Supported harnesses are detected
    #[arg(long)]
    pub(crate) headless: bool,
    /// Save tokens: return results as short text instead of JSON, and list no output schemas
    #[arg(long)]
    pub(crate) compact: bool,
    /// Limit the bytes of text in one tool result
    #[arg(long, value_name = "BYTES", default_value_t = ANSWER_BYTES, value_parser = answer_bytes)]
    pub(crate) max_answer_bytes: usize,
    /// Read the host's session ticket from this file at each registration
    #[arg(long, value_name = "PATH")]
    ticket_file: Option<PathBuf>,
    /// Log progress as well as errors
    #[arg(long)]
    pub(crate) verbose: bool,
}

/// The settings from the environment. Empty variables count as unset.
#[derive(Clone, Debug, Default)]
pub(crate) struct McpEnvironment {
    home: Option<OsString>,
    run: Option<OsString>,
    daemon_uid: Option<OsString>,
    name: Option<OsString>,
    ticket: Option<OsString>,
    user: Option<PathBuf>,
    pub(crate) folder: Option<PathBuf>,
    /// The table that has chosen `home`, and that home's row.
    pub(crate) team: Option<(TeamTable, ListedTeam)>,
}

impl McpEnvironment {
    /// Reads the process's environment.
    pub(crate) fn read() -> Self {
        Self {
            home: variable("MESSAGING_HOME"),
            run: variable("MESSAGING_RUN"),
            daemon_uid: variable("MESSAGING_DAEMON_UID"),
            name: variable("MESSAGING_SESSION_NAME"),
            ticket: variable("MESSAGING_SESSION_TICKET"),
            user: std::env::home_dir().filter(|user| !user.as_os_str().is_empty()),
            folder: std::env::current_dir().ok(),
            team: None,
        }
    }

    /// Takes the home from the table of teams, unless an option or a variable names one.
    pub(crate) fn choose_team(&mut self, args: &McpServerArgs) -> Result<(), HomeFileError> {
        let is_named =
            args.home.is_some() || args.run.is_some() || self.home.is_some() || self.run.is_some();
        if is_named {
            return Ok(());
        }
        let Some(user) = &self.user else { return Ok(()) };
        let Some(table) = TeamTable::read(&user.join(".messaging"))? else { return Ok(()) };
        let seeker = TeamSeeker::Server(Harness::parse(args.agent.as_str()));
        let team = table.of_this_process(seeker, self.folder.as_deref())?.clone();
        self.home = Some(table.home_of(&team).into());
        self.team = Some((table, team));
        Ok(())
    }

    pub(crate) fn has_no_team(&self) -> bool {
        self.team.as_ref().is_some_and(|(_, team)| team.is_none())
    }
}

impl McpServerArgs {
    /// Returns the location of the daemon's sockets.
    ///
    /// Errors: a message about the invalid option or variable.
    pub(crate) fn daemon_location(
        &self,
        environment: &McpEnvironment,
    ) -> Result<Place, &'static str> {
        let uid = match &environment.daemon_uid {
            None => None,
            Some(text) => Some(
                text.to_str()
                    .and_then(|text| text.parse().ok())
                    .ok_or("MESSAGING_DAEMON_UID is not a user id")?,
            ),
        };
        let run_folder = self.run.clone().or_else(|| environment.run.clone().map(PathBuf::from));
        let home = self.home.clone().or_else(|| environment.home.clone().map(PathBuf::from));
        // An option takes precedence over a variable: --home wins over MESSAGING_RUN.
        let socket_location = match (run_folder, home) {
            (Some(run_folder), _) if self.run.is_some() || self.home.is_none() => {
                Place::run(&run_folder)
            }
            (_, Some(home)) => Place::home(&home),
            _ => {
                let user_home = environment.user.as_ref();
                Place::home(
                    &user_home
                        .ok_or("cannot find a home folder; set one with --home")?
                        .join(".messaging"),
                )
            }
        };
        Ok(socket_location.trusting(uid))
    }

    /// Returns the home of a daemon that this user can start, or `None` if a host's socket folder
    /// is used.
    pub(crate) fn own_home(&self, environment: &McpEnvironment) -> Option<PathBuf> {
        let home = match (&self.home, &environment.run, &environment.home) {
            (Some(home), _, _) => home.clone(),
            (None, Some(_), _) => return None,
            (None, None, Some(home)) => home.into(),
            (None, None, None) => environment.user.as_ref()?.join(".messaging"),
        };
        std::path::absolute(home).ok()
    }

    /// The files that the agent may attach by path: those below this process's working folder.
    pub(crate) fn attachment_policy(
        &self,
        environment: &McpEnvironment,
        place: &Place,
    ) -> AttachmentPolicy {
        let home = self.home.clone().or_else(|| environment.home.clone().map(PathBuf::from));
        AttachmentPolicy::new(environment.folder.as_deref(), environment.user.as_deref(), place)
            .excluding_home(home)
    }

    /// Returns the requested session name.
    ///
    /// Errors: the variable is not a valid session name.
    pub(crate) fn name(&self, environment: &McpEnvironment) -> Result<SessionName, &'static str> {
        if let Some(name) = &self.name {
            return Ok(name.clone());
        }
        let folder = if self.name_from_folder { environment.folder.as_deref() } else { None };
        let text = match (&environment.name, folder.and_then(|cwd| AgentWorkspace::of(cwd).name()))
        {
            (Some(text), _) => text.to_str().unwrap_or_default(),
            (None, Some(name)) => return Ok(name),
            (None, None) => "mcp",
        };
        SessionName::parse(&input::address(text))
            .map_err(|_| "MESSAGING_SESSION_NAME is not a valid session name")
    }

    /// Whether an option or a variable gives the name.
    pub(crate) fn has_explicit_name(&self, environment: &McpEnvironment) -> bool {
        self.name.is_some() || environment.name.is_some()
    }

    /// The file of the session's ticket.
    pub(crate) fn ticket_file(&self, environment: &McpEnvironment) -> Option<PathBuf> {
        self.ticket_file.clone().or_else(|| environment.ticket.clone().map(PathBuf::from))
    }
}

fn name(text: &str) -> Result<SessionName, &'static str> {
    SessionName::parse(&input::address(text))
        .map_err(|_| "expected a session name of a-z, 0-9, '.', '_', '-'")
}

fn parse_client_kind(text: &str) -> Result<ClientKind, &'static str> {
    match ClientKind::parse(text) {
        Ok(kind) if kind.as_str() != "cli" => Ok(kind),
        Ok(_) => Err("the kind cli is reserved for the command line"),
        Err(_) => Err("expected an agent kind of a-z, 0-9, '.', '_', '-'"),
    }
}

fn parse_channel(text: &str) -> Result<ChannelName, &'static str> {
    let text = &input::address(text);
    let text = text.strip_prefix('#').unwrap_or(text);
    ChannelName::parse(text).map_err(|_| "expected a channel name of a-z, 0-9, '-'")
}

fn parse_person(text: &str) -> Result<PersonId, &'static str> {
    input::address(text).parse().map_err(|_| "expected a person's name or handle, such as bob")
}

fn answer_bytes(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(bytes) if (LEAST_ANSWER_BYTES..=1_048_576).contains(&bytes) => Ok(bytes),
        _ => Err(format!("a number from {LEAST_ANSWER_BYTES} to 1048576")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(words: &[&str]) -> Result<McpServerArgs, clap::Error> {
        McpServerArgs::try_parse_from(std::iter::once("messaging-mcp").chain(words.iter().copied()))
    }

    #[test]
    fn bad_values_are_refused() {
        for bad in [
            &["--channel", "o p"][..],
            &["--agent", "cli"],
            &["--name", "a/b"],
            &["--max-answer-bytes", "10"],
            &["word"],
        ] {
            assert!(args(bad).is_err(), "{bad:?}");
        }
        let args = args(&["--channel", "#ops", "--channel", "dev"]).unwrap();
        let names: Vec<&str> = args.channels.iter().map(ChannelName::as_str).collect();
        assert_eq!(names, ["ops", "dev"]);
    }

    #[test]
    fn option_overrides_environment_variable() {
        let environment = McpEnvironment {
            home: Some("/e/home".into()),
            run: Some("/e/run".into()),
            name: Some("helper".into()),
            ..McpEnvironment::default()
        };
        let folder = |words: &[&str]| {
            args(words).unwrap().daemon_location(&environment).unwrap().folder().to_owned()
        };
        assert_eq!(folder(&[]), PathBuf::from("/e/run"));
        assert_eq!(folder(&["--home", "/o"]), PathBuf::from("/o/run"));
        assert_eq!(folder(&["--home", "/o", "--run", "/r"]), PathBuf::from("/r"));
        let name = |words: &[&str]| args(words).unwrap().name(&environment).unwrap().to_string();
        assert_eq!(name(&[]), "helper");
        assert_eq!(name(&["--name", "mine"]), "mine");
        let bad = McpEnvironment { name: Some("a/b".into()), ..McpEnvironment::default() };
        assert!(args(&[]).unwrap().name(&bad).is_err());
        assert_eq!(args(&[]).unwrap().name(&McpEnvironment::default()).unwrap().as_str(), "mcp");
    }
}
