//! `messaging_why`: checks the caller, and searches the conversations that its own provider has already seen.
//! Spec: §11 "Answers"
//!
//! An agent can usually read its transcripts by itself, so these rules prevent accidents, and are no secrecy.

mod report;

use std::collections::BTreeSet;
use std::path::PathBuf;

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::peer_text::{neutral, one_line};
use messaging_harness::provider::window::WindowProvider;
use messaging_harness::session_file::{self, LoadedSessionFile};
use messaging_harness::table::Harness;
use messaging_harness::teams::TeamTable;
use messaging_harness::why_tool;
use messaging_ipc::call;
use messaging_ipc::methods::why::{CheckWhy, WhyAccess, WhyRefusal};
use messaging_ipc::params::Nothing;
use messaging_share::ShareHarness;
use messaging_tools::ToolError;
use messaging_tools::link::AgentLink as _;
use messaging_transcripts::{
    CodePlace, FoundConversation, PlaceError, PlaceHistory, RankedChanges, SavedConversation,
    SearchWords, SettingsFolder, TranscriptCatalog,
};
use messaging_worktree::repository::Repository;
use rmcp::model::{Tool, ToolAnnotations};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::report::WhyReport;
use crate::link::McpDaemonLink;

const MAX_QUESTION_CHARS: usize = 2_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WhyArguments {
    place: String,
    question: Option<String>,
}

/// A caller that may search, and what it may be shown.
struct WhySearch {
    harness: ShareHarness,
    folder: PathBuf,
    /// The home whose team's conversations are searched. A host's daemon has none.
    home: Option<PathBuf>,
    provider: WindowProvider,
    /// The folders in which a window may have saved conversations of another provider among this one's.
    mixed_folders: Vec<PathBuf>,
    access: WhyAccess,
    /// The people whom the agent can ask.
    colleagues: Vec<PersonId>,
}

pub(crate) fn definition() -> Tool {
    let mut schema = Map::new();
    schema.insert("type".into(), "object".into());
    schema.insert("required".into(), json!(["place"]));
    schema.insert(
        "properties".into(),
        json!({
            "place": {"type": "string", "description": "A file, FILE:LINE, FILE:FIRST-LAST or a commit"},
            "question": {"type": "string", "description": "Your person's question"},
        }),
    );

    let description = "Finds why code is as it is: its commit, and the passage of your person's earlier conversation that \
                       made the change. For a colleague's change, it says how to ask them.";
    let annotations = ToolAnnotations::with_title("Why")
        .read_only(true)
        .destructive(false)
        .idempotent(true)
        .open_world(false);
    Tool::new(why_tool::TOOL, description, schema).with_title("Why").with_annotations(annotations)
}

/// Returns the text for the model.
pub(crate) async fn call(link: &McpDaemonLink, arguments: Value) -> Result<String, ToolError> {
    let search = WhySearch::admit(link, &arguments).await?;
    let arguments = serde_json::from_value::<WhyArguments>(arguments).ok();
    let arguments = arguments
        .filter(|arguments| arguments.question.as_ref().is_none_or(|text| text.chars().count() <= MAX_QUESTION_CHARS))
        .ok_or_else(|| {
            let message = format!("the arguments are `place`, and an optional `question` of at most {MAX_QUESTION_CHARS} characters");
            tool_error(Code::InvalidRequest, message, "pass both as strings.")
        })?;

    let searched = tokio::task::spawn_blocking(move || search.run(&arguments)).await;
    let searched =
        searched.map_err(|error| tool_error(Code::Internal, error.to_string(), IN_TERMINAL))?;
    searched.map_err(|error| {
        let message = neutral(&one_line(&error.to_string(), 600));
        tool_error(
            Code::InvalidRequest,
            message,
            "pass a file, FILE:LINE or a commit of the repository in which you were started.",
        )
    })
}

const IN_TERMINAL: &str = "tell your person to run `messaging why FILE:LINE` in a terminal.";

impl WhySearch {
    async fn admit(link: &McpDaemonLink, arguments: &Value) -> Result<Self, ToolError> {
        let session = link.session().await?;
        let session_file = session_file::of_this_host(link.place())
            .into_iter()
            .find(|file| file.record.key == session.key);
        // A refused call must not leave its ticket to a later one.
        let session_file = session_file.filter(|file| why_tool::take_ticket(file, arguments));

        let daemon = link.client().await.map_err(|_| refuse(WhyRefusal::Unknown))?;
        let access = daemon.call::<call::WhyCheck>(&CheckWhy::new(session.key.clone())).await;
        let access = access.map_err(|_| refuse(WhyRefusal::Unknown))?;
        if let Some(refusal) = access.refusal {
            return Err(refuse(refusal));
        }

        let LoadedSessionFile { record, .. } =
            session_file.ok_or_else(|| refuse(WhyRefusal::Unknown))?;
        let (harness, folder) = match (Harness::parse(record.agent.as_str()), record.cwd) {
            (Some(Harness::ClaudeCode), Some(folder)) => (ShareHarness::ClaudeCode, folder),
            (Some(Harness::Codex), Some(folder)) => (ShareHarness::Codex, folder),
            _ => return Err(refuse(WhyRefusal::Unknown)),
        };
        let provider = WindowProvider::of_server(link.place(), &session.name, record.server).ok_or_else(|| {
            let message = "messaging cannot tell which provider this window uses, so it shows no saved conversations";
            tool_error(Code::Forbidden, message.to_owned(), IN_TERMINAL)
        })?;

        let contacts = daemon.call::<call::ContactsList>(&Nothing {}).await;
        let reach = contacts.into_iter().flat_map(|contacts| contacts.reach);
        let colleagues = reach
            .map(|one| one.person)
            .filter(|person| Some(person) != session.person().as_ref())
            .collect();
        let mixed_folders =
            provider.folders_with_other_provider(link.place(), harness.table_entry());
        let home = link.place().home_folder().map(PathBuf::from);
        if let Some(Err(error)) = home.as_deref().map(TeamTable::around) {
            return Err(tool_error(Code::InvalidState, error.0, "tell your person."));
        }
        Ok(Self { harness, folder, home, provider, mixed_folders, access, colleagues })
    }

    fn run(&self, arguments: &WhyArguments) -> Result<String, PlaceError> {
        let (repository, place) = CodePlace::find_inside(&arguments.place, &self.folder)?;
        let history = PlaceHistory::read(&repository, &place)?;
        let (catalog, has_skipped) = self.read_catalog(&repository);

        let question = arguments.question.as_deref().map(str::trim).filter(|text| !text.is_empty());
        let words = SearchWords::of(question.unwrap_or_default());
        let has_hidden_worker = std::cell::Cell::new(false);
        // Such a task would pass for the person's own words, although a colleague may have written it.
        let may_show = |found: &FoundConversation| {
            let is_hidden = found.dialogue.has_untyped_task()
                && !self.access.own_workers.contains(&found.saved.id);
            has_hidden_worker.set(has_hidden_worker.get() || is_hidden);
            !is_hidden
        };
        let changes = RankedChanges::find(&catalog, &repository, history.changes, &words, may_show);

        let report = WhyReport {
            repository: &repository,
            changes,
            question,
            harness: self.harness.table_entry(),
            has_skipped: has_skipped || has_hidden_worker.get(),
            is_history_incomplete: !history.limits.is_empty(),
            colleagues: &self.colleagues,
        };
        Ok(report.render())
    }

    /// Lists the conversations that the caller may be shown. Also returns whether that leaves out one of this repository.
    fn read_catalog(&self, repository: &Repository) -> (TranscriptCatalog, bool) {
        let settings = SettingsFolder {
            harness: self.harness,
            path: self.provider.settings_folder().to_owned(),
        };
        let mut catalog = match &self.home {
            Some(home) => TranscriptCatalog::read_for_team(&[settings], home).unwrap_or_default(),
            None => TranscriptCatalog::read(&[settings]),
        };

        let mixed_roots: Vec<_> = self
            .mixed_folders
            .iter()
            .map(|folder| Repository::root_of(folder).unwrap_or(folder))
            .collect();
        let is_repository_mixed =
            mixed_roots.iter().any(|root| root.is_dir() && repository.shares_history_with(root));
        let skipped: BTreeSet<_> = self.access.skipped.iter().collect();
        let may_search = |saved: &SavedConversation| {
            !is_repository_mixed
                && !mixed_roots.iter().any(|root| {
                    Repository::root_of(&saved.folder).unwrap_or(&saved.folder) == *root
                })
                && !skipped.contains(&saved.id)
                && self.has_own_provider(saved)
        };

        let removed = catalog.remove_unless(may_search);
        let has_skipped = removed.iter().any(|saved| {
            // A colleague's task usually ran in a worktree, outside this folder.
            saved.folder.starts_with(repository.root()) || skipped.contains(&saved.id)
        });
        (catalog, has_skipped)
    }

    /// Only Codex names the provider in its transcripts.
    fn has_own_provider(&self, saved: &SavedConversation) -> bool {
        let mut names = saved.providers().peekable();
        self.harness == ShareHarness::ClaudeCode
            || (names.peek().is_some() && names.all(|name| name == self.provider.name()))
    }
}

fn refuse(refusal: WhyRefusal) -> ToolError {
    let (cause, step) = why_tool::describe_refusal(refusal);
    tool_error(Code::Forbidden, cause.to_owned(), step)
}

const fn tool_error(code: Code, message: String, step: &'static str) -> ToolError {
    ToolError { code, message, step: Some(step), reason: None }
}
