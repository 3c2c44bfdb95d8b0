//! `messaging spawn`.
//! Spec: §11 "Workers"

mod base;

use std::ffi::OsString;
use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::{ChannelName, GroupName, SessionName};
use messaging_harness::caller;
use messaging_harness::table::Harness;
use messaging_ipc::methods::worker::{OneWorker, WaitedWorkers};
use messaging_ipc::scalars::Printable;
use messaging_ipc::shapes::WorkerScope;
use messaging_worker::{WorkerHarness, WorkerJob, WorkerRequest, WorkerRunRecord};
use serde_json::json;

use crate::agents::workers::caller::WorkerApiClient;
use crate::agents::workers::launch::{
    BYPASS_HOOK_TRUST, STRAY_WORD_REMEDY, confirm_settings, earlier_arguments, to_cli_error,
    worker_harness_parser,
};
use crate::agents::workers::{self, text};
use crate::computer::health::harnesses;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input;
use crate::input::body::{self, TextPurpose};
use crate::invocation::evidence;
use crate::mail::conversations;
use crate::terminal::render::{self, CliOutput};

/// Start a coding agent or any command as a worker
///
/// A worker runs in the background, with your environment variables. You can send it more instructions with
/// `messaging send NAME`, and get its result with `messaging wait NAME`.
///
/// With --worktree, the worker edits its own checkout of your repository. Review its changes with `messaging diff NAME`, and
/// keep them with `messaging merge NAME`.
///
/// Arguments after `--` go to the harness. For example, to let a worker run pytest without asking you, pass
/// --allowedTools 'Bash(pytest:*)' to Claude Code, --allow-tool 'shell(pytest)' to Copilot CLI, or
/// --allowed-tools 'run_shell_command(pytest)' to Gemini CLI and Qwen Code.
///
/// Examples:
///   messaging spawn codex --name tests "Fix the failing tests"
///   messaging spawn claude --worktree --model sonnet "Upgrade tokio"
///   messaging spawn codex --base tests "Document the new tests"
///   git diff | messaging spawn codex "Review this" --stdin --wait
///   messaging spawn --acp "Review the diff" -- kimi acp
///   messaging spawn --resume tests "Now update the changelog"
///   messaging spawn --wait -- cargo build
///
/// See also: messaging wait, messaging log, messaging merge
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct SpawnArgs {
    /// The coding harness, such as claude or codex; omit it with --harness, --acp or --resume
    #[arg(value_name = "HARNESS", allow_hyphen_values = true)]
    harness_or_text: Option<String>,
    /// The task; `-` reads standard input
    #[arg(id = "text", value_name = "PROMPT", allow_hyphen_values = true)]
    prompt: Option<String>,
    /// The command to run; with a harness, more arguments for it
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Name the worker [default: the program's name and a random suffix]
    #[arg(long, value_name = "NAME")]
    name: Option<SessionName>,
    /// Let the worker edit files in a new git worktree; its changes are committed there when it ends
    #[arg(long)]
    worktree: bool,
    /// Wait until it ends and print its result, up to 600 seconds unless --timeout is set
    #[arg(long)]
    wait: bool,
    /// Use this model of the harness; OpenCode needs PROVIDER/MODEL
    #[arg(long, value_name = "NAME", conflicts_with = "acp")]
    model: Option<String>,
    /// Give a new prompt to a worker that has ended, in the same conversation
    #[arg(long, value_name = "NAME", conflicts_with_all = ["worktree", "cwd"])]
    resume: Option<SessionName>,
    /// Add standard input to the prompt
    #[arg(long)]
    stdin: bool,
    /// Run it in this folder
    #[arg(long, value_name = "DIR")]
    cwd: Option<PathBuf>,
    /// Start the worktree from this branch, commit or worker's work; implies --worktree
    #[arg(long, value_name = "BASE", conflicts_with_all = ["resume", "uncommitted"])]
    base: Option<String>,
    /// Start the worktree with your uncommitted files; implies --worktree
    #[arg(long, conflicts_with = "resume")]
    uncommitted: bool,
    /// Stop the worker after this long, such as 90s or 20m
    #[arg(long, value_name = "TIME", value_parser = messaging_core::input::seconds(1, 31_536_000))]
    limit: Option<u64>,
    /// Describe its work in one line [default: the prompt's first line]
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// Deny the worker's permission prompts instead of asking you
    #[arg(long)]
    no_ask: bool,
    /// Name the harness with an option instead of the first argument
    #[arg(long, value_name = "HARNESS", value_parser = worker_harness_parser())]
    harness: Option<WorkerHarness>,
    /// Talk to the agent over the Agent Client Protocol, and forward its permission prompts to you
    #[arg(long)]
    acp: bool,
    /// Choose who can exchange messages with the worker [default: tree]
    #[arg(long, value_name = "SCOPE", value_parser = workers::scope_parser())]
    scope: Option<WorkerScope>,
    /// Add it to these groups, for `messaging send group:GROUP`
    #[arg(long = "group", value_name = "GROUP", num_args = 1..)]
    groups: Vec<String>,
    /// Let it use this channel; repeatable, and implies --scope team
    #[arg(long = "channel", value_name = "NAME", value_parser = crate::input::address::parse_channel_name)]
    channels: Vec<ChannelName>,
    /// Record its prompts and answers, for `messaging agents peek`
    #[arg(long)]
    peek: bool,
    /// When an agent starts the worker, let that agent end its turn without waiting for the result
    #[arg(long)]
    no_push: bool,
    /// Make retries safe: a second call with this key prints the first worker instead of starting another
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Receive the worker's result in this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl SpawnArgs {
    pub(super) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.check_words()?;
        if !self.channels.is_empty() {
            check_channels(context.caller(), &self.channels, self.scope)?;
            self.scope = Some(WorkerScope::Team);
        }

        let purpose = TextPurpose::WorkerPrompt;
        let prompt = match self.prompt.clone() {
            prompt if self.stdin => Some(body::with_stdin(context, prompt, purpose).await?),
            Some(prompt) => Some(body::read_chat_text(context, Some(prompt), purpose).await?),
            None => None,
        };
        let mut worker_client = WorkerApiClient::open(context, &self.mailbox).await?;
        // Refuse a mistyped channel. An agent cannot list channels, and passes on only its own.
        if !self.channels.is_empty() && !context.caller().is_agent() {
            for name in &self.channels {
                conversations::find(&worker_client.link, name).await?;
            }
        }

        let wait = self.wait;
        let is_typed =
            self.prompt.as_deref() != Some("-") && !self.stdin && evidence::is_typed(context);
        let base = self.base.take();
        let mut request =
            WorkerRequest { is_typed, ..self.build_worker_request(&worker_client, prompt).await? };
        if !confirm_settings(
            context,
            &request.cwd,
            &request.changed_settings(&context.socket_location()?),
        )
        .await?
        {
            return Ok(CliOutput::declined());
        }
        if let Some(name) = base {
            let Some(base) =
                base::resolve_and_confirm(context, &worker_client, &request, &name).await?
            else {
                return Ok(CliOutput::declined());
            };
            request = WorkerRequest { worktree: true, base: Some(base), ..request };
        }

        let warning = match &request.job {
            WorkerJob::Harness { preset, extra, .. }
                if !extra.iter().any(|argument| argument == BYPASS_HOOK_TRUST) =>
            {
                let why = harnesses::explain_missing_hooks(context, preset.harness(), &request.cwd);
                why.map(|why| {
                    format!(
                        "Warning: this worker cannot be steered or ask for approval, because \
                         {why}\n"
                    )
                })
            }
            _ => None,
        };

        let socket_location = context.socket_location()?;
        let started =
            tokio::task::spawn_blocking(move || messaging_worker::start(&socket_location, request))
                .await;
        let started_worker = started
            .map_err(|_| CliError::new(Code::Internal, "spawn failed"))?
            .map_err(to_cli_error)?;
        let has_ended =
            started_worker.spawned.repeated && started_worker.spawned.worker.result.is_some();
        let worker = started_worker.spawned.worker;
        for note in &started_worker.notes {
            context.print_note(note);
        }
        note_renamed_workers(context, &worker.name)?;
        context.print_to_stderr(warning.as_deref().unwrap_or_default());
        if !wait {
            let mut text = if has_ended {
                format!("started nothing, because this key already ran {}", worker.name)
            } else {
                format!("started {}", worker.name)
            };
            text.extend(worker.branch.as_ref().map(|branch| {
                if context.screen.tty {
                    " in its own worktree".to_owned()
                } else {
                    format!(" on the branch {branch}")
                }
            }));
            let name = worker_client.name_in_current_folder(&worker).await;
            let name = name.map_or_else(|| worker.task.to_string(), |name| name.to_string());
            let next_step_hint = format!("Next: `messaging wait {name}` prints its result.");
            return Ok(CliOutput::of(&OneWorker { worker }, text + "\n").with_note(next_step_hint));
        }

        // A repeated idempotency key can return a worker that has ended. Do not wait for it by
        // name, because the name may now belong to another worker.
        let wait_result = match worker.result {
            Some(_) => WaitedWorkers { workers: vec![worker.clone()], done: true },
            None => worker_client.wait(vec![worker.name.clone()], false).await?,
        };
        let observations = worker_client.fetch_observations(&wait_result.workers).await;
        let report = CliOutput::new(
            json!({"worker": observations.first()}),
            text::render_results(context, &observations),
        );
        Ok(worker_client
            .finish_wait(
                text::with_next_step(&worker_client, report, &observations).await,
                &wait_result,
            )
            .await)
    }

    /// Moves the first word to the harness or to the prompt.
    fn assign_first_argument(&mut self) -> Result<(), CliError> {
        let Some(word) = self.harness_or_text.take() else { return Ok(()) };
        let has_harness = self.harness.is_some() || self.resume.is_some();
        let named_harness =
            Harness::parse(&word).and_then(|harness| WorkerHarness::parse(harness.name()));
        match (if has_harness { None } else { named_harness }, &self.prompt) {
            (Some(preset), prompt) if prompt.is_some() || !self.acp => self.harness = Some(preset),
            (_, None) => self.prompt = Some(word),
            _ if has_harness || word.starts_with('-') => {
                return Err(CliError::usage("too many arguments", STRAY_WORD_REMEDY));
            }
            _ => {
                let known_harnesses = Harness::EVERY
                    .iter()
                    .filter_map(|harness| WorkerHarness::parse(harness.name()));
                let names = known_harnesses.map(WorkerHarness::name).collect::<Vec<_>>().join(", ");
                return Err(CliError::usage(
                    crate::input::typo::quote_if_name("there is no worker harness", &word),
                    format!("use one of {names}."),
                ));
            }
        }
        Ok(())
    }

    /// Checks that there is either a harness with a prompt, or a command.
    fn check_words(&mut self) -> Result<(), CliError> {
        self.assign_first_argument()?;
        let is_harness = self.harness.is_some() || self.resume.is_some() || self.acp;
        if self.resume.is_some() && self.harness.is_some() && !self.acp {
            return Err(CliError::usage(
                "--resume cannot be used with --harness",
                "omit --harness.",
            ));
        }
        // `--group` consumes all following arguments, including the prompt, so take the prompt back
        // from its last value.
        if is_harness && self.prompt.is_none() && self.groups.len() > 1 {
            self.prompt = self.groups.pop();
        }
        if self.stdin && is_harness {
            self.prompt.get_or_insert_with(|| "-".to_owned());
        } else if self.stdin {
            return Err(CliError::usage(
                "--stdin needs a harness",
                "redirect the input inside the command.",
            ));
        }

        if self.acp && self.prompt.is_none() {
            let remedy = "run `messaging spawn --acp PROMPT -- COMMAND`.";
            return Err(CliError::usage("--acp needs a prompt, before the `--`", remedy));
        }
        if is_harness != self.prompt.is_some() || (!is_harness && self.command.is_empty()) {
            return Err(CliError::usage(
                "spawn needs a harness and a prompt, or a command after `--`",
                "run `messaging spawn codex PROMPT` or `messaging spawn -- COMMAND`.",
            ));
        }
        self.add_model(is_harness)
    }

    /// Puts the model among the harness's arguments, where later runs find it too.
    fn add_model(&mut self, is_harness: bool) -> Result<(), CliError> {
        let Some(model) = self.model.as_deref().map(messaging_core::input::value) else {
            return Ok(());
        };
        if !is_harness {
            return Err(CliError::usage(
                "--model needs a harness",
                "give a plain command its options after `--`.",
            ));
        }
        if model.is_empty() || model.starts_with('-') {
            return Err(CliError::usage(
                format!("invalid model \"{}\"", render::safe_line(model)),
                "use a name that the harness lists.",
            ));
        }
        self.command.splice(..0, ["--model".into(), model.into()]);
        Ok(())
    }

    async fn build_worker_request(
        self,
        caller: &WorkerApiClient<'_>,
        prompt: Option<String>,
    ) -> Result<WorkerRequest, CliError> {
        let key = self.key.as_deref().map(Printable::parse).transpose();
        let idempotency_key = key
            .map_err(|_| CliError::usage("invalid --key", "use 1 to 128 printable characters."))?;
        let groups = self.groups.iter().flat_map(|names| names.split(',')).map(|name| {
            input::name::<GroupName>(name).map_err(|_| {
                CliError::usage(
                    format!("invalid group name \"{}\"", render::safe_line(name)),
                    "use a-z, 0-9, '.', '_' and '-'.",
                )
            })
        });
        let groups = groups.collect::<Result<_, _>>()?;
        let parent = caller.key.clone();
        let cwd = self.cwd.unwrap_or_else(|| ".".into());
        let old = match self.resume {
            // With an idempotency key, the worker may already be running, because this may be a
            // repeat of the call that started it.
            Some(name) => Some(require_resumable(
                caller.find_record(name).await?,
                idempotency_key.is_some() && self.name.is_none(),
            )?),
            None => None,
        };
        if self.command.is_empty()
            && let Some(hint) = old.as_ref().and_then(earlier_arguments)
        {
            caller.link.print_note(&hint);
        }

        let resumed_conversation = old.as_ref().and_then(|old| old.worker.conversation.clone());
        let harness =
            self.harness.or_else(|| WorkerHarness::parse(old.as_ref()?.worker.harness.as_deref()?));
        let job = match (prompt, harness) {
            (None, _) => WorkerJob::Command(self.command),
            (Some(prompt), _) if self.acp => WorkerJob::Acp {
                argv: acp_command(harness, self.command)?,
                prompt,
                resume: resumed_conversation,
            },
            (Some(prompt), Some(preset)) => WorkerJob::Harness {
                preset,
                prompt,
                extra: self.command,
                resume: resumed_conversation,
            },
            (Some(_), None) => {
                let remedy = "repeat --acp, with its --harness or its command.";
                return Err(CliError::usage("that worker was started with --acp", remedy));
            }
        };
        let base_request = match old {
            Some(old) => old.resume_request(parent, job).map_err(to_cli_error)?,
            None => WorkerRequest::new(parent, job, cwd),
        };
        Ok(WorkerRequest {
            name: self.name.or(base_request.name),
            title: self.title.or(base_request.title),
            scope: self.scope.or(base_request.scope),
            worktree: self.worktree || self.uncommitted,
            uncommitted: self.uncommitted,
            limit_seconds: self.limit,
            no_push: self.no_push,
            no_ask: self.no_ask,
            groups,
            channels: self.channels,
            peek: self.peek,
            key: idempotency_key,
            ..base_request
        })
    }
}

/// Tells the person how to reach the work of earlier workers, whose name a new one has taken.
fn note_renamed_workers(context: &CliContext, name: &SessionName) -> Result<(), CliError> {
    // An agent may know only of its own workers.
    if context.caller().is_agent() {
        return Ok(());
    }

    let records = WorkerRunRecord::all_unclosed(&context.socket_location()?);
    let unresolved_records =
        records.iter().filter(|record| record.worker.name == *name && record.outcome.is_none());
    for handle in unresolved_records.map(WorkerRunRecord::handle).filter(|handle| handle != name) {
        context.print_note(&format!("An earlier worker named {name} keeps its work, as {handle}."));
    }
    Ok(())
}

/// Refuses channels that the worker's scope excludes, or that the calling agent was not given.
fn check_channels(
    caller: &caller::ProcessCallerKind,
    channels: &[ChannelName],
    scope: Option<WorkerScope>,
) -> Result<(), CliError> {
    if scope.is_some_and(|scope| scope != WorkerScope::Team) {
        return Err(CliError::usage("--channel needs the scope team", "omit --scope."));
    }
    let caller::ProcessCallerKind::Agent(agent) = caller else { return Ok(()) };
    match channels.iter().find(|name| !agent.channels.contains(name)) {
        Some(name) => {
            Err(CliError::new(Code::Forbidden, format!("this agent was not given #{name}"))
                .with_remedy("ask your person to start the worker."))
        }
        None => Ok(()),
    }
}

/// Returns the command line of an ACP agent: a harness's own followed by `words`, or else `words`.
fn acp_command(
    harness: Option<WorkerHarness>,
    words: Vec<OsString>,
) -> Result<Vec<OsString>, CliError> {
    let Some(preset) = harness else {
        let remedy = "run `messaging spawn --acp PROMPT -- COMMAND`, or add --harness.";
        return Some(words)
            .filter(|words| !words.is_empty())
            .ok_or_else(|| CliError::usage("--acp needs the agent's command after `--`", remedy));
    };
    let harness_acp_command = preset.acp_command().ok_or_else(|| {
        let error_message = format!("{} does not speak ACP itself", preset.harness().title());
        CliError::usage(
            error_message,
            "omit --acp, or give an adapter's command after `--` instead of --harness.",
        )
    })?;
    Ok([harness_acp_command, words].concat())
}

/// Checks that a worker's conversation can be continued.
fn require_resumable(old: WorkerRunRecord, may_run: bool) -> Result<WorkerRunRecord, CliError> {
    if old.worker.result.is_none() && !may_run {
        let fault = CliError::new(
            Code::InvalidState,
            format!("worker {} is still running", old.worker.name),
        );
        return Err(fault.with_remedy("steer it with `messaging send me/NAME TEXT`."));
    }
    old.resumable_folder()
        .map_err(|why| CliError::new(why.code, why.message).with_remedy("start a new worker."))?;
    Ok(old)
}
