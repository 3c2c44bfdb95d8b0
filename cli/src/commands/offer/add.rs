//! `messaging offer add`.
//! Spec: §11 "Offers"

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use messaging_client::{Socket, hello};
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::keys::fingerprint;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::offer::SetOffer;
use messaging_ipc::scalars::{Count, List};
use messaging_ipc::shapes::{Relation, WorkerScope};
use messaging_runtime::ancestry::ProcessAncestry;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::{files, program};
use messaging_worker::offer::{OfferConfig, OfferRequester, OffersFile};
use messaging_worker::{PlannedWorktree, WorkerHarness, worktrees};

use crate::agents::offers;
use crate::agents::workers::{self, launch};
use crate::computer::control::logout;
use crate::computer::health::harnesses;
use crate::computer::protected_folders::FolderAccessRequest;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::CliOutput;

const MAX_OFFERS: usize = 16;
/// The longest name. A worker's name adds seven characters, and its worktree's some more.
const NAME_CHARS: usize = 40;
/// How long the harness may take to print its version.
const START_WAIT: Duration = Duration::from_secs(60);

/// Create an address at which each task starts a worker on this device
///
/// The listed devices can then run an agent here. They choose only the prompt and its attachments. Permission prompts go
/// to you, not to them. Adding a name again replaces that offer.
///
/// Examples:
///   messaging offer add tests --harness codex --cwd ~/shop --worktree --from me@laptop
///   messaging offer add review --harness claude-code --agents --max 3 --from me@laptop --from bob@desk -- --model sonnet
///
/// See also: messaging task send, messaging offer list, messaging device approver add
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct OfferAddArgs {
    /// The name in the offer's address; at most 40 characters
    #[arg(value_name = "NAME")]
    name: SessionName,
    /// More arguments for the harness
    #[arg(last = true, value_name = "ARGUMENTS")]
    arguments: Vec<String>,
    /// Run this coding harness for each task
    #[arg(long, value_name = "HARNESS", value_parser = launch::worker_harness_parser())]
    harness: WorkerHarness,
    /// Run the harness through the Agent Client Protocol, so that its permission prompts come to you
    #[arg(long)]
    acp: bool,
    /// Accept tasks from this device; repeat it for more
    #[arg(long, value_name = "PERSON@LABEL", required = true, value_delimiter = ',')]
    from: Vec<String>,
    /// Also accept tasks from the agents of those devices
    #[arg(long)]
    agents: bool,
    /// Run the workers in this folder [default: the current one]
    #[arg(long, value_name = "DIR")]
    cwd: Option<PathBuf>,
    /// Run each worker in a new git worktree, and send its changes back as a patch
    #[arg(long)]
    worktree: bool,
    /// Run at most this many workers at once
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=16))]
    max: u64,
    /// Limit whom the workers exchange messages with
    #[arg(long, value_name = "SCOPE", default_value = "tree", value_parser = workers::scope_parser())]
    scope: WorkerScope,
    /// Stop a worker after this time
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = messaging_core::input::seconds(1, 31_536_000))]
    limit: u64,
}

impl OfferAddArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let home = context.home()?;
        let name = self.name.clone();
        let preset = self.harness;
        let existing_offers = OffersFile::read_added(&home)?.offers;
        if name.as_str().len() > NAME_CHARS {
            return Err(CliError::usage("the name is too long", "use at most 40 characters."));
        }
        if [crate::mail::mailbox::DEFAULT, "mcp"].contains(&name.as_str()) {
            let why = format!("\"{name}\" is the default name of a terminal or an agent");
            return Err(CliError::usage(why, "choose another name."));
        }
        if self.acp && preset.acp_command().is_none() {
            let why = format!("{} does not speak ACP itself", preset.harness().title());
            return Err(CliError::usage(why, "omit --acp."));
        }
        if existing_offers.len() >= MAX_OFFERS && !existing_offers.contains_key(&name) {
            return Err(CliError::new(Code::TooLarge, "a device has at most 16 offers")
                .with_remedy("remove one with `messaging offer remove`."));
        }
        let (offer, mut warnings) = self.build_offer_config(context, &link).await?;
        warnings.extend(check_harness(context, preset, &offer).await?);
        if existing_offers.contains_key(&name) {
            warnings.push(format!("this replaces the offer {name}, and keeps none of its options"));
        }
        let devices = List::new(offer.from.iter().map(|sender| sender.device).collect())
            .map_err(|_| CliError::usage("too many devices", "list at most 32 with --from."))?;
        context.print_to_stderr(&describe_offer_plan(&name, preset, &offer, &warnings));
        if !context
            .confirm(&format!("Let these devices run an agent here, through the offer {name}."))
            .await?
        {
            return Ok(CliOutput::declined());
        }
        let params = SetOffer {
            offer_key: offer.key.clone(),
            name: name.clone(),
            devices,
            agents: offer.agents,
            max: Count::clamped(offer.max),
        };
        // The file changes first, because the call restarts the server, which reads it.
        let replaced_offer =
            OffersFile::change(&home, |offers| offers.insert(name.clone(), offer.clone()))?;
        let folder_access_request = FolderAccessRequest::write(context);
        let set_result = match link.call::<call::OfferSet>(&params).await {
            Ok(set) => set,
            Err(fault) => {
                OffersFile::change(&home, |offers| match replaced_offer {
                    Some(existing_offers) => offers.insert(name, existing_offers),
                    None => offers.remove(&name),
                })?;
                return Err(fault.with_remedy_for_code(
                    Code::InvalidState,
                    "choose a name that `messaging agents` does not list.",
                ));
            }
        };
        for device in offer
            .from
            .iter()
            .filter(|sender| !offer.agents && set_result.outdated.contains(&sender.device))
        {
            context.print_to_stderr(&format!(
                "Warning: {} has not shown that it tells agents from its person. Until it does, \
                 its agents can pose as its terminal.\n",
                device.name
            ));
        }
        folder_access_request.wait(context).await;
        logout::offer_lingering(context).await;

        let status = link.call::<call::DaemonStatus>(&messaging_ipc::params::Nothing {}).await?;
        let label = status.identity.map(|me| me.label.to_string()).unwrap_or_default();
        let next_step_hint = format!(
            "Next: on a listed device, run `messaging task send me/{name}@{label} PROMPT`. A \
             teammate writes your name for `me`."
        );
        Ok(CliOutput::of(&offer.to_public_json(&name), format!("the offer {name} is live\n"))
            .with_note(next_step_hint))
    }

    /// Resolves the folder and the devices. Also returns warnings.
    async fn build_offer_config(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<(OfferConfig, Vec<String>), CliError> {
        let typed_cwd = self.cwd.unwrap_or_else(|| ".".into());
        let not_found_error =
            |message: String| CliError::new(Code::NotFound, message).with_remedy("check --cwd.");
        let cwd =
            files::real_folder(&typed_cwd).map_err(|error| not_found_error(error.to_string()))?;
        if cwd.to_str().is_none() {
            let displayed_cwd = one_line(&cwd.to_string_lossy(), 4_096);
            return Err(not_found_error(format!("the path {displayed_cwd} is not UTF-8")));
        }

        if self.worktree {
            PlannedWorktree::new(&worktrees(&context.socket_location()?), &cwd, &self.name)
                .map_err(|error| {
                    CliError::new(Code::InvalidRequest, one_line(&error.to_string(), 600))
                        .with_remedy("check --cwd, or leave out --worktree.")
                })?;
        }

        let mut requesters = Vec::<OfferRequester>::new();
        let mut warnings = Vec::new();
        for text in &self.from {
            let (requester, warning) = resolve_requester(link, text, self.worktree).await?;
            if requesters.iter().all(|known| known.device != requester.device) {
                requesters.push(requester);
                warnings.extend(warning);
            }
        }

        let key = messaging_harness::session_file::fresh_key(&mut SystemRandom);
        let offer = OfferConfig {
            key: key.ok_or_else(|| CliError::new(Code::Internal, "no key could be made"))?,
            harness: self.harness.name().to_owned(),
            acp: self.acp,
            arguments: self.arguments,
            cwd,
            worktree: self.worktree,
            scope: self.scope,
            limit_seconds: self.limit,
            path: std::env::var("PATH").unwrap_or_default(),
            umask: Some(messaging_runtime::access::umask()),
            from: requesters,
            agents: self.agents,
            max: self.max,
            copied_at: None,
            copied_agent: None,
        };
        Ok((offer, warnings))
    }
}

/// Finds the device `PERSON@LABEL`, or the person's own `LABEL`.
/// Also returns a warning if its person is not trusted.
async fn resolve_requester(
    link: &DaemonLink<'_>,
    text: &str,
    has_worktree: bool,
) -> Result<(OfferRequester, Option<String>), CliError> {
    let text = messaging_core::input::value(text);
    let displayed_input = one_line(text, 200);
    let (person, label) = text.rsplit_once('@').unwrap_or(("me", text));
    let detail = offers::look_up_person(link, person).await?;
    let mut devices = detail.devices.iter().filter(|device| device.current);
    let labels = devices.clone().map(|device| device.label.as_str()).collect::<Vec<_>>().join(", ");
    let device = devices
        .find(|device| device.label.as_str().eq_ignore_ascii_case(label))
        .ok_or_else(|| {
            CliError::new(Code::NotFound, format!("there is no device \"{displayed_input}\""))
                .with_remedy(format!("write PERSON@LABEL, with one of these labels: {labels}."))
        })?;
    let person = one_line(person, 200);
    let is_trusted = detail.person.relation == Relation::Own
        || detail.grant.is_some_and(|grant| grant.trusted_until.is_some());
    let warning = (!is_trusted).then(|| {
        let effect =
            if has_worktree { "each need your `messaging allow --act`" } else { "are rejected" };
        format!("tasks from {person} {effect} until you run `messaging grant trust {person}`")
    });
    Ok((
        OfferRequester { device: device.device, name: format!("{person}@{}", device.label) },
        warning,
    ))
}

/// Checks that the harness starts with the daemon's variables and the stored `PATH`, as its
/// workers will. Returns warnings.
async fn check_harness(
    context: &CliContext,
    preset: WorkerHarness,
    offer: &OfferConfig,
) -> Result<Vec<String>, CliError> {
    let name = preset.program();
    let missing_program_error = |why: &str| {
        CliError::new(Code::NotFound, format!("the program \"{name}\" {why}")).with_remedy(format!(
            "install {}, and check that `{name} --version` works.",
            preset.harness().title()
        ))
    };
    let file = program::find_in(offer.path.as_ref(), name.as_ref(), &offer.cwd)
        .ok_or_else(|| missing_program_error("is not on PATH"))?;

    let daemon_pid = hello(&context.socket_location()?, Socket::Admin).await?.pid;
    let daemon_env =
        ProcessAncestry::of(daemon_pid).map(|family| family.me.variables()).unwrap_or_default();
    let mut command = tokio::process::Command::from(program::command(file.as_os_str()));
    // Some systems do not show another process's variables.
    if !daemon_env.is_empty() {
        command.env_clear().envs(daemon_env.iter().cloned());
    }
    command.arg("--version").env("PATH", &offer.path).current_dir(&offer.cwd).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let status = context
        .with_progress("starting the harness", tokio::time::timeout(START_WAIT, command.status()))
        .await;
    if !matches!(status, Ok(Ok(status)) if status.success()) {
        return Err(missing_program_error("does not start with the daemon's environment"));
    }

    let keys = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let missing_api_keys = keys.filter(|key| {
        key.ends_with("_API_KEY") && daemon_env.iter().all(|variable| variable.0 != *key)
    });
    let mut warnings: Vec<_> = missing_api_keys
        .map(|key| format!("the workers do not get this shell's {}", one_line(&key, 80)))
        .collect();

    let arguments = offer.arguments.iter().map(Into::into).collect();
    if preset.exposes_home(arguments, &offer.cwd, offer.worktree) {
        let no_sandbox_warning = "the workers run commands without a sandbox, so a requester can \
                                  read your files, including this device's keys";
        warnings.push(no_sandbox_warning.to_owned());
    }
    if !offer.acp {
        warnings.extend(hooks_warning(context, preset, &offer.arguments, &offer.cwd));
        let no_prompts_warning = "without --acp, the workers cannot ask you for a permission";
        warnings.extend(preset.acp_command().map(|_| no_prompts_warning.to_owned()));
    }
    Ok(warnings)
}

fn hooks_warning(
    context: &CliContext,
    preset: WorkerHarness,
    arguments: &[String],
    cwd: &Path,
) -> Option<String> {
    let missing_hooks_reason = harnesses::explain_missing_hooks(context, preset.harness(), cwd)?;
    let is_bypassed = arguments.iter().any(|argument| argument == launch::BYPASS_HOOK_TRUST);
    (!is_bypassed).then(|| {
        format!("the workers cannot be steered or ask for approval, because {missing_hooks_reason}")
    })
}

fn describe_offer_plan(
    name: &SessionName,
    preset: WorkerHarness,
    offer: &OfferConfig,
    warnings: &[String],
) -> String {
    let folder_phrase = if offer.worktree { "a new worktree of" } else { "the folder" };
    let mut lines = vec![format!(
        "Each task for {name} starts {} in {folder_phrase} {}, with that harness's permissions.",
        preset.harness().title(),
        offer.cwd.display(),
    )];
    if !offer.arguments.is_empty() {
        lines.push(format!("Arguments: {}", offer.arguments.join(" ")));
    }
    lines.push(
        "It accepts tasks from these devices. `messaging identity show` there must show the same \
         fingerprint."
            .to_owned(),
    );
    lines.extend(
        offer
            .from
            .iter()
            .map(|sender| format!("- {}  {}", sender.name, fingerprint(&sender.device))),
    );
    lines.push(
        if offer.agents {
            "Their agents can send tasks without asking anyone, so this offer is a way out of \
                 their sandboxes."
        } else {
            "Only a person's terminal or paired browser can send a task, not an agent."
        }
        .to_owned(),
    );
    lines.push(format!(
        "The workers get the daemon's variables and this shell's PATH. No API key is stored: run \
         `{}` here once, and sign in.",
        preset.program()
    ));
    lines.extend(
        warnings.iter().map(|warning| format!("Warning: {}.", warning.trim_end_matches('.'))),
    );
    lines.iter().map(|line| crate::terminal::render::safe_line(line) + "\n").collect()
}
