//! `messaging share`, without a subcommand: creates or replaces a share.
//! Spec: §11 "Shares"

use std::path::Path;

use messaging_actions::shares_file::{ShareEntry, SharesFile, capture_runner};
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName};
use messaging_core::input;
use messaging_core::peer_text::one_line;
use messaging_core::presence::PresenceText;
use messaging_harness::workspace::AgentWorkspace;
use messaging_ipc::call;
use messaging_ipc::methods::share::SetShare;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, List};
use messaging_share::{ShareHarness, SharedFiles};
use serde_json::json;

use super::describe_files;
use crate::agents::offers::look_up_person;
use crate::agents::shares::refused::describe_refused;
use crate::computer::control::logout;
use crate::computer::protected_folders::FolderAccessRequest;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::{CliOutput, safe_line};

#[derive(Debug, clap::Args)]
pub(super) struct ShareAddArgs {
    /// Let this person and their agents ask; repeat it for more
    #[arg(long, value_name = "PERSON")]
    with: Vec<String>,
    /// Let everybody in your team or organisation ask, also those who join later
    #[arg(long, conflicts_with = "with")]
    team: bool,
    /// Answer with this harness: claude-code or codex
    #[arg(long, value_name = "HARNESS")]
    harness: Option<ShareHarness>,
    /// Pay with the API key in this variable, which is stored in messaging's folder
    #[arg(long, value_name = "VARIABLE")]
    key_env: Option<String>,
    /// Share only this folder or file; repeat it for more [default: the current folder]
    #[arg(long, value_name = "PATH")]
    path: Vec<String>,
    /// Describe the share in one line, which the relay and the whole team can read
    #[arg(long, value_name = "TEXT")]
    about: Option<String>,
    /// The name in the share's address [default: FOLDER-ask]
    #[arg(long, value_name = "NAME")]
    name: Option<SessionName>,
    /// Answer from this branch or tag [default: the current branch]
    #[arg(long = "ref", value_name = "REF")]
    git_ref: Option<String>,
    /// Use this model [default: the harness's]
    #[arg(long, value_name = "MODEL", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    model: Option<String>,
    /// Answer at most this many questions from one person in 24 hours
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    per_day: u64,
}

impl ShareAddArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let has_askers = self.team || self.typed_people().next().is_some();
        let (true, Some(harness), Some(key_variable)) = (has_askers, self.harness, &self.key_env)
        else {
            return Err(CliError::usage(
                "a share needs --with or --team, --harness and --key-env",
                "run `messaging share --with PERSON --harness claude-code --key-env VARIABLE`, or see `messaging share list`.",
            ));
        };
        let key = read_key(key_variable)?;
        let about = self.description()?;
        if about.as_ref().is_some_and(|about| key.len() >= 8 && about.contains(&key)) {
            return Err(CliError::usage(
                "--about contains the key",
                "remove it, because the relay can read a description.",
            ));
        }

        let folder = std::env::current_dir().map_err(|error| {
            CliError::local_failure(
                format!("cannot find the current folder: {error}"),
                "change to the repository.",
            )
        })?;
        let name = self.share_name(&folder)?;
        let files = SharedFiles::select(&folder, self.git_ref.as_deref(), &self.path)?;
        let runner = capture_runner(harness, files.clone(), self.model.clone(), Some(key))?;

        let link = context.connect().await?;
        let home = context.home()?;
        let existing = link.call::<call::ShareList>(&Nothing {}).await?.shares;
        let (people, askers) = self.find_people(&link).await?;
        let warnings =
            describe_refused(&link, &name, |person| self.team || people.contains(person)).await?;
        let mut plan = vec![
            format!(
                "Files:   {} committed, in {}; later commits too",
                files.count()?,
                describe_files(&files)
            ),
            format!(
                "Askers:  {askers}, and their agents; questions a day for each person: {}",
                self.per_day
            ),
            format!(
                "Harness: {}, in a new conversation that can only read those files",
                harness.name()
            ),
            format!("Sent to: {}", runner.describe_provider()),
            format!(
                "Key:     stored in {}. Any program that runs as you can read it, including your agents",
                home.join("shares.json").display()
            ),
            "The relay and the whole team can read the share's name and description.".to_owned(),
        ];
        plan.extend(warnings.iter().map(|warning| format!("Warning: {warning}")));
        if existing.iter().any(|share| share.name == name) {
            plan.push(format!(
                "Warning: this replaces the share {name}, and keeps none of its options."
            ));
        }
        context
            .print_to_stderr(&plan.iter().map(|line| safe_line(line) + "\n").collect::<String>());
        if !context
            .confirm(&format!("Share them as {name}. The askers can obtain every shared file."))
            .await?
        {
            return Ok(CliOutput::declined());
        }

        let settings = SharesFile::add(&home, ShareEntry { name: Some(name.clone()), runner })?;
        let mut params = SetShare::new(name, settings, people);
        params.team = self.team;
        params.per_day = Count::clamped(self.per_day);
        params.about = about;
        activate(context, &link, &params, &warnings).await
    }

    fn typed_people(&self) -> impl Iterator<Item = &str> {
        self.with.iter().flat_map(|text| input::list(text))
    }

    /// Resolves the listed people. Also returns their verified names.
    async fn find_people(
        &self,
        link: &DaemonLink<'_>,
    ) -> Result<(List<PersonId, 0, 200>, String), CliError> {
        let mut people = Vec::new();
        let mut names = Vec::new();
        for text in self.typed_people() {
            let found = look_up_person(link, text).await?.person;
            names.push(found.email.map_or(found.person.to_string(), |email| email.one_line(254)));
            people.push(found.person);
        }

        let people = List::new(people)
            .map_err(|_| CliError::usage("a share lists at most 200 people", "use --team."))?;
        Ok((
            people,
            if self.team {
                "everybody in your team or organisation".to_owned()
            } else {
                names.join(", ")
            },
        ))
    }

    fn description(&self) -> Result<Option<PresenceText>, CliError> {
        let line = self
            .about
            .as_ref()
            .map(|text| one_line(text.trim(), usize::MAX))
            .filter(|line| !line.is_empty());
        line.map(PresenceText::new)
            .transpose()
            .map_err(|_| CliError::usage("--about is too long", "use at most 200 characters."))
    }

    fn share_name(&self, folder: &Path) -> Result<SessionName, CliError> {
        let default = || {
            let base = AgentWorkspace::of(folder).name()?;
            SessionName::parse(&format!("{base}-ask")).ok()
        };
        match self.name.clone().or_else(default) {
            Some(name) if [crate::mail::mailbox::DEFAULT, "mcp"].contains(&name.as_str()) => {
                Err(CliError::usage(
                    format!("\"{name}\" is the default name of a terminal or an agent"),
                    "choose another name.",
                ))
            }
            name => name.ok_or_else(|| {
                CliError::usage("this folder's name cannot be an address", "add --name.")
            }),
        }
    }
}

/// Reads the key. No error repeats the argument, because the person may have typed the key itself.
fn read_key(variable: &str) -> Result<String, CliError> {
    let value = std::env::var(input::value(variable).trim_start_matches('$')).unwrap_or_default();
    match input::value(&value) {
        "" => Err(CliError::usage(
            "the variable that --key-env names is empty or not exported",
            "export your organisation's API key, and give the variable's name without a `$`.",
        )),
        key => Ok(key.to_owned()),
    }
}

/// Switches the daemon to the new entry, and deletes the entry that is then unused.
async fn activate(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &SetShare,
    warnings: &[String],
) -> Result<CliOutput, CliError> {
    let home = context.home()?;
    let name = &params.name;
    let folder_access = FolderAccessRequest::write(context);
    if let Err(fault) = link.call::<call::ShareSet>(params).await {
        SharesFile::remove(&home, |id, _| id == params.settings)?;
        let fault = fault.with_remedy_for_code(
            Code::Refused,
            "answer other people's questions with `messaging answer`.",
        );
        return Err(
            fault.with_remedy_for_code(Code::InvalidState, "choose another name with --name.")
        );
    }

    // Another `share` may have run meanwhile, so the daemon says which entry counts.
    let shares = link.call::<call::ShareList>(&Nothing {}).await?.shares;
    SharesFile::remove(&home, |id, entry| {
        entry.name.as_ref() == Some(name) && shares.iter().all(|share| share.settings != id)
    })?;

    folder_access.wait(context).await;
    logout::offer_lingering(context).await;
    let next_step = format!(
        "Next: try it with `messaging ask me/{name} QUESTION`. A teammate writes your name for `me`."
    );
    let text = match warnings {
        [] => format!("the share {name} is live\n"),
        _ => format!("the share {name} is set up, but {}\n", safe_line(&warnings.join(" "))),
    };
    Ok(CliOutput::new(json!({"name": name, "warnings": warnings}), text).with_note(next_step))
}
