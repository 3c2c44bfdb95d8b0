//! Records the provider of each agent's window, so that a fresh answer can refuse to use another.
//! Spec: §11 "Shares"
//!
//! A model can influence a record, for example through a project's settings. So a record is only
//! compared with the owner's own settings, and no run takes anything from it.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::files;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ProviderRoute, SettingsReader, Variables, account, own_variables};
use crate::folder;
use crate::hook_state::read_unlocked;
use crate::session_file::{LoadedSessionFile, SessionFile};
use crate::table::Harness;
use crate::table::claude_code::provider::{self as claude_code, ClaudeSettings};
use crate::table::codex::provider::{self as codex, CodexSettings};

/// The folder in the home's `harness` with one record for each agent's name.
const RECORDS_FOLDER: &str = "providers";
/// The age at which the record of a closed window is deleted. It must outlast conversations that are kept for a year.
const RECORD_AGE: Duration = Duration::from_secs(400 * 86_400);
const FIRST_LINE_BYTES: u64 = 1 << 20;
const READ_STEP: &str = "read the provider's settings";
/// Reads any file, because its settings are only compared.
const READER: SettingsReader<'static> = SettingsReader { is_agent_writable: &|_| false };

/// The provider that a window uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WindowProvider {
    /// Where its requests go.
    pub route: ProviderRoute,
    /// People keep a second account in a second folder.
    settings_folder: String,
    /// A short hash of its credentials.
    account: String,
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct WindowRecord {
    server: ProcessIdentity,
    provider: Option<WindowProvider>,
    /// The harness's name and the window's folder, which versions before 0.6.0 did not record.
    place: Option<(String, PathBuf)>,
}

impl WindowProvider {
    /// Returns the provider of the latest window with this name, if it is known.
    #[must_use]
    pub fn of(place: &Place, agent: &SessionName) -> Option<Self> {
        read_record(&record_path(&folder::state_dir(place)?, agent))?.provider
    }

    /// Returns the provider of the window with this name, if this server has recorded it.
    #[must_use]
    pub fn of_server(place: &Place, agent: &SessionName, server: ProcessIdentity) -> Option<Self> {
        let record = read_record(&record_path(&folder::state_dir(place)?, agent))?;
        if record.server == server { record.provider } else { None }
    }

    /// Returns the harness's name for it.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.route.name
    }

    /// Returns the folder with the window's settings and saved conversations.
    #[must_use]
    pub fn settings_folder(&self) -> &Path {
        Path::new(&self.settings_folder)
    }

    /// Lists the folders of the windows that used another provider, and whose transcripts look like this one's.
    #[must_use]
    pub fn folders_with_other_provider(&self, place: &Place, harness: Harness) -> Vec<PathBuf> {
        let looks_alike = |other: &Self| {
            other.settings_folder == self.settings_folder
                && other.route.fingerprint != self.route.fingerprint
                && (harness != Harness::Codex || other.name() == self.name())
        };
        let windows = Self::all(place, harness).into_iter();
        windows
            .filter(|(_, provider)| provider.as_ref().is_some_and(looks_alike))
            .map(|(folder, _)| folder)
            .collect()
    }

    /// Lists the folder and the provider of each recorded window of a harness.
    #[must_use]
    pub fn all(place: &Place, harness: Harness) -> Vec<(PathBuf, Option<Self>)> {
        let entries = folder::state_dir(place)
            .and_then(|folder| std::fs::read_dir(folder.join(RECORDS_FOLDER)).ok());
        let records =
            entries.into_iter().flatten().flatten().filter_map(|entry| read_record(&entry.path()));
        records
            .filter_map(|record| {
                Some((record.place.filter(|(name, _)| name == harness.name())?.1, record.provider))
            })
            .collect()
    }

    /// Whether a harness with these variables has the same settings folder.
    #[must_use]
    pub fn has_settings_of(&self, harness: Harness, variables: &Variables) -> bool {
        settings_folder(harness, variables).as_ref() == Some(&self.settings_folder)
    }

    /// Whether a harness with these variables and `route` has the same provider and account.
    #[must_use]
    pub fn is_same_as(
        &self,
        harness: Harness,
        route: &ProviderRoute,
        variables: &Variables,
    ) -> bool {
        self.route.fingerprint == route.fingerprint
            && self.has_settings_of(harness, variables)
            && (self.account.is_empty()
                || own_account(harness, variables).as_ref() == Some(&self.account))
    }

    /// Works out the provider of the harness that started this process.
    fn detect(harness: Harness, host: ProcessIdentity) -> Option<Self> {
        // Claude Code passes on the variables from all its settings, and Codex hardly any.
        let mut variables = own_variables();
        let (route, account) = if harness == Harness::Codex {
            variables = host.variables().into_iter().collect();
            let arguments = host.arguments();
            // Only `codex exec` uses this key.
            if !arguments.iter().any(|argument| argument == "exec" || argument == "e") {
                variables.remove(codex::API_KEY);
            }
            let settings =
                CodexSettings::read(&variables, &arguments, READER).ok_or_log(READ_STEP)?;
            (settings.route(), account::of_codex(&settings, READER)?)
        } else {
            claude_code::add_region(&mut variables, READER).ok_or_log(READ_STEP)?;
            (claude_code::route(&variables), claude_window_account(host, variables.clone())?)
        };
        Some(Self {
            route: route.ok()?,
            settings_folder: settings_folder(harness, &variables)?,
            account,
        })
    }
}

/// Returns the account of a fresh answer that this process prepares.
fn own_account(harness: Harness, variables: &Variables) -> Option<String> {
    if harness == Harness::Codex {
        return account::of_codex(
            &CodexSettings::read(variables, &[], READER).ok_or_log(READ_STEP)?,
            READER,
        );
    }

    let mut settings = ClaudeSettings::read(variables, READER).ok_or_log(READ_STEP)?;
    settings.remove_declined_key();
    account::of_claude_code(&settings)
}

/// Reads the window's own variables and settings too, because Claude Code does not pass on every credential.
fn claude_window_account(host: ProcessIdentity, mut inherited: Variables) -> Option<String> {
    inherited.retain(|_, value| !value.is_empty());
    let project =
        std::path::absolute(inherited.get("CLAUDE_PROJECT_DIR").map_or(".", String::as_str))
            .ok()?;
    let variables = host.variables().into_iter().chain(inherited.clone()).collect();
    let arguments = host.arguments();
    let mut settings =
        ClaudeSettings::of_window(&variables, &project, &arguments, READER).ok_or_log(READ_STEP)?;
    settings.variables.extend(inherited);

    let is_headless = arguments.iter().any(|argument| {
        argument == "-p" || argument == "--print" || argument.starts_with("--output-format")
    });
    if !is_headless {
        settings.remove_declined_key();
    }
    account::of_claude_code(&settings)
}

/// Records the provider when a window's MCP server first registers.
pub fn record_at_start(session_file: &SessionFile, agent: &SessionName) {
    update_record(&session_file.to_loaded(), agent, |_, provider| provider);
}

/// Updates the record in a hook. Claude Code reloads its settings, and a conversation of Codex can bring its own provider.
///
/// Claude Code's settings can have megabytes, so in mid-turn they are read only if its variables name another route.
/// A new key for the same route is recorded when the turn ends.
pub(crate) fn record_in_hook(
    session_file: &LoadedSessionFile,
    agent: &SessionName,
    is_mid_turn: bool,
) {
    update_record(session_file, agent, |harness, provider| match harness {
        Harness::Codex => provider.filter(|provider| {
            transcript_provider(session_file).is_none_or(|name| name == provider.route.name)
        }),
        _ if is_mid_turn && provider.as_ref().is_some_and(has_own_claude_route) => provider,
        _ => WindowProvider::detect(harness, session_file.host()?),
    });
}

fn has_own_claude_route(provider: &WindowProvider) -> bool {
    let mut variables = own_variables();
    claude_code::add_region(&mut variables, READER).is_ok()
        && claude_code::route(&variables).is_ok_and(|route| route == provider.route)
}

fn update_record(
    session_file: &LoadedSessionFile,
    agent: &SessionName,
    update: impl FnOnce(Harness, Option<WindowProvider>) -> Option<WindowProvider>,
) {
    let Some(harness @ (Harness::ClaudeCode | Harness::Codex)) =
        Harness::parse(session_file.record.agent.as_str())
    else {
        return;
    };
    let path = record_path(files::folder_of(&session_file.shown), agent);
    let server = session_file.record.server;

    let stored = read_record(&path).filter(|record| record.server == server);
    let provider = match &stored {
        Some(record) => record.provider.clone(),
        None => session_file.host().and_then(|host| WindowProvider::detect(harness, host)),
    };
    let record = WindowRecord {
        server,
        provider: update(harness, provider),
        place: session_file.record.cwd.clone().map(|folder| (harness.name().to_owned(), folder)),
    };
    if stored.as_ref() == Some(&record) || !folder::prepare(files::folder_of(&path)) {
        return;
    }

    delete_old_records(files::folder_of(&path));
    if files::replace(&path, json!(record).to_string().as_bytes()).is_err() {
        // Without a record the provider is unknown, which refuses a fresh answer.
        let _ = std::fs::remove_file(&path);
    }
    keep_route(files::folder_of(&path), record);
}

/// Keeps a copy that the next window with the same name does not replace. It has no account, because keys are changed.
fn keep_route(folder: &Path, mut record: WindowRecord) -> Option<()> {
    record.provider.as_mut()?.account.clear();
    let name = crate::session_file::short_hash(json!([record.place, record.provider]).to_string())?;
    files::replace(&folder.join(format!("route-{name}.json")), json!(record).to_string().as_bytes())
        .ok()
}

/// Returns the provider with which a conversation of Codex began.
fn transcript_provider(session_file: &LoadedSessionFile) -> Option<String> {
    let state = read_unlocked(&session_file.shown);
    let (transcript, _) = state.turn.transcript()?;
    let file =
        transcript.is_file().then(|| File::open(transcript).ok_or_log("read the transcript"))??;
    let line = BufReader::new(file.take(FIRST_LINE_BYTES)).lines().next()?.ok()?;
    Some(
        serde_json::from_str::<Value>(&line).ok()?["payload"]["model_provider"]
            .as_str()?
            .to_owned(),
    )
}

fn settings_folder(harness: Harness, variables: &Variables) -> Option<String> {
    let folder = match harness {
        Harness::Codex => codex::folder(variables),
        _ => claude_code::folder(variables),
    };
    Some(files::destination(&folder.ok()?).display().to_string())
}

fn record_path(state_folder: &Path, agent: &SessionName) -> PathBuf {
    state_folder.join(RECORDS_FOLDER).join(format!("agent-{agent}.json"))
}

fn read_record(path: &Path) -> Option<WindowRecord> {
    serde_json::from_str(&folder::read(path)?).ok()
}

fn delete_old_records(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let age = entry.metadata().ok().and_then(|file| file.modified().ok()?.elapsed().ok());
        if age > Some(RECORD_AGE)
            && read_record(&entry.path()).is_some_and(|record| !record.server.is_running())
        {
            let _ = std::fs::remove_file(entry.path());
        }
    }
}
