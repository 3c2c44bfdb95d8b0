//! `messaging init`.
//! Spec: §11
//!
//! This command goes beyond the specification: see `docs/decisions/0065-personal-team-without-relay.md`.
//!
//! The command inspects the device, shows what is missing, asks once, and does only that. Each step
//! is idempotent, so the next run finishes an interrupted one.

mod harnesses;

use messaging_actions::names::DisplayNames;
use messaging_actions::text::wrap_prose;
use messaging_core::code::Code;
use messaging_core::ids::{Hash, Label, RelayUrl, RosterPerson};
use messaging_core::roster::Role;
use messaging_core::route::RelayRoute;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::DaemonStatus;
use messaging_runtime::files::{self, IoResultExt as _};
use serde_json::json;

use crate::computer::config_file::ConfigFile;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::harness_setup::describe_other_accounts;
use crate::computer::health;
use crate::computer::health::platform::{LOCAL_HOME, shared_home_warning};
use crate::computer::home::inventory::HomeFileInventory;
use crate::computer::home::{keyring, switch};
use crate::computer::network::NetworkVariablesPlan;
use crate::computer::status_report::PERSONAL;
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::mailbox::CliMailbox;
use crate::people::devices::confirming::ConfirmDevicesArgs;
use crate::people::devices::history;
use crate::people::team::membership::{InitTeamOptions, InitTeamPlan, ParsedInviteTicket};
use crate::people::team::token::RendezvousTokenArgs;
use crate::people::team::{reach, relay};
use crate::teams::folders::JoiningRepository;
use crate::teams::further::FurtherTeamPlan;
use crate::terminal::prompt::plan;
use crate::terminal::render::{self, CliOutput, KeyValueList, path};
use crate::why::history_retention;
use harnesses::InitHarnessPlan;

/// Set up everything: the daemon, a team, and your coding agents
///
/// Starts the daemon, creates a personal team (which needs no relay), installs the user service, and sets up each
/// installed harness as `messaging setup --allow --wake --name-from-folder --start-daemon` does. It shows the plan and
/// asks once. Running it again changes nothing.
///
/// It saves this shell's proxy and certificate variables for the daemon. Run it again after you change them.
///
/// With --join, a personal team that you already have is archived with its keys, under archive/ in messaging's folder.
///
/// Examples:
///   messaging init
///   messaging init --person alice --yes
///   messaging init --relay wss://relay.example
///   messaging init --join -
///
/// See also: messaging invite, messaging join, messaging doctor, messaging setup
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct InitArgs {
    /// Set your name in the team: lowercase letters, digits and dashes [default: your login name]
    #[arg(long, value_name = "NAME")]
    person: Option<RosterPerson>,
    /// Set this device's label [default: the host name]
    #[arg(long, value_name = "LABEL")]
    label: Option<Label>,
    /// Join a team with an invite ticket; `-` reads it from standard input, where other users cannot see it
    #[arg(long, value_name = "TICKET|-", conflicts_with = "relay")]
    join: Option<String>,
    /// Put the team on this relay, so that you can invite others
    #[arg(long, value_name = "URL", value_parser = messaging_core::input::relay_url)]
    relay: Option<RelayUrl>,
    /// Accept only the relay with this pin, instead of asking certificate authorities
    #[arg(long, value_name = "PIN", allow_hyphen_values = true, value_parser = relay::parse_pin, requires = "relay")]
    key: Option<Hash>,
    /// Reach the relay only by this route, through the rendezvous server that it names
    #[arg(long, value_name = "ROUTE", requires = "key")]
    route: Option<RelayRoute>,
    #[command(flatten)]
    own_devices: ConfirmDevicesArgs,
    #[command(flatten)]
    token: RendezvousTokenArgs,
    #[command(flatten)]
    steps: InitStepsArgs,
}

// A doc comment would replace the command's help.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(super) struct InitStepsArgs {
    /// Do not install the user service; agents then start the daemon
    #[arg(long)]
    no_service: bool,
    /// Do not change the settings of any harness
    #[arg(long)]
    no_setup: bool,
    /// Do not turn on desktop notifications
    #[arg(long)]
    no_notify: bool,
    /// Print the plan with its files and explanations, and change nothing
    #[arg(long)]
    pub(super) explain: bool,
}

impl InitArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let invite = match &self.join {
            Some(ticket) => Some(ParsedInviteTicket::read(ticket, self.own_devices).await?),
            None => None,
        };
        let token = self.token.read_for_route(self.route.as_ref())?;
        let servers = self.route.as_ref().map(|route| &route.rendezvous);
        if !self.steps.explain {
            crate::people::team::token::save(context, token.as_ref(), servers)?;
        }

        let options = InitTeamOptions {
            person: self.person,
            label: self.label,
            team_name: None,
            invite,
            may_rejoin: false,
            relay: self.relay.map(|url| relay::with_tls_if_pinned(url, self.key)),
            key: self.key,
            route: self.route,
        };
        self.steps.set_up(context, options, "messaging init", None).await
    }
}

impl InitStepsArgs {
    /// Finds what the device lacks, apart from the skipped steps.
    pub(super) async fn plan(
        self,
        context: &CliContext,
        options: InitTeamOptions,
    ) -> Result<InitPlan, CliError> {
        InitPlan::plan(context, options, self).await
    }

    /// Shows that plan, asks once, and applies it.
    pub(super) async fn set_up(
        self,
        context: &CliContext,
        options: InitTeamOptions,
        command: &str,
        further: Option<&FurtherTeamPlan>,
    ) -> Result<CliOutput, CliError> {
        let is_member = |invite: &ParsedInviteTicket| invite.is_for_home(&context.home()?);
        let is_joining = options.invite.as_ref().map(is_member).transpose()? == Some(false);
        let repository = (is_joining && further.is_none())
            .then(|| JoiningRepository::current(context))
            .flatten();
        let mut plan = self.plan(context, options).await?;
        plan.steps.splice(..0, further.into_iter().flat_map(|further| further.introduce("join")));
        plan.steps.extend(repository.as_ref().map(JoiningRepository::step));
        if self.explain {
            return Ok(plan::explain(context, &plan.steps));
        }
        if !plan.confirm(context, command).await? {
            return Ok(CliOutput::declined());
        }
        let last_step = async || {
            if let Some(repository) = &repository {
                repository.apply(context).await?;
            }
            if self.no_setup { Ok(()) } else { history_retention::offer(context).await }
        };
        let enter = plan.apply(context, last_step);
        match further {
            Some(further) => further.apply(enter).await,
            None => enter.await,
        }
    }
}

/// Everything that `init` would change.
pub(super) struct InitPlan {
    pub(super) steps: Vec<String>,
    /// Whether the report has the row "You".
    pub(super) shows_identity: bool,
    network_plan: NetworkVariablesPlan,
    startup_plan: DaemonStartupPlan,
    team_plan: InitTeamPlan,
    harness_plan: InitHarnessPlan,
    should_offer_notifications: bool,
    uses_keyring: bool,
    skipped: InitStepsArgs,
}

impl InitPlan {
    /// Asks the person to agree, unless there is nothing to do.
    async fn confirm(&self, context: &CliContext, command: &str) -> Result<bool, CliError> {
        if self.steps.is_empty() {
            return Ok(true);
        }

        match plan::confirm_briefly(context, &self.steps, command).await {
            Err(fault) if self.team_plan.replaces_own_team() => Err(fault.with_remedy_for_code(
                Code::InvalidRequest,
                "run it again in a terminal. A script must first archive your own team with \
                 `messaging team leave --yes`.",
            )),
            answer => answer,
        }
    }

    /// Inspects the device, and prints the warnings that belong before the question.
    pub(super) async fn plan(
        context: &CliContext,
        options: InitTeamOptions,
        skipped: InitStepsArgs,
    ) -> Result<Self, CliError> {
        let startup_plan = DaemonStartupPlan::plan(context, !skipped.no_service).await?;
        let team_plan = InitTeamPlan::plan(context, options).await?;
        let harness_plan = if skipped.no_setup {
            InitHarnessPlan::default()
        } else {
            InitHarnessPlan::plan(context).await?
        };
        let network_plan =
            NetworkVariablesPlan::new(&context.home()?, &context.environment.network);
        let uses_keyring = keyring::is_default_store(context, &startup_plan)?;
        let is_in_keyring = keyring::is_pointer(&context.home()?.join(keyring::IDENTITY));
        let mut steps = [
            network_plan.steps(startup_plan.is_running),
            startup_plan.steps(),
            team_plan.steps(),
            harness_plan.steps(uses_keyring || is_in_keyring),
        ]
        .concat();
        if uses_keyring && !is_in_keyring {
            steps.push("Store your keys in your keyring".to_owned());
        }
        let should_offer_notifications =
            !skipped.no_notify && offers_notifications(context, &startup_plan)?;
        if should_offer_notifications {
            steps.push("Turn on desktop notifications, without message text".into());
        }
        if let Some(found) = shared_home_warning(&context.home()?) {
            context.print_note(&format!("Warning: {found}. Next: {LOCAL_HOME}"));
        }
        if let Some(warning) = network_plan.unsaved_proxy_warning() {
            context.print_note(warning);
        }
        Ok(Self {
            steps,
            shows_identity: true,
            network_plan,
            startup_plan,
            team_plan,
            harness_plan,
            should_offer_notifications,
            uses_keyring,
            skipped,
        })
    }

    /// Takes the steps and then the caller's `last_step`, and reports the state of the device.
    pub(super) async fn apply(
        self,
        context: &CliContext,
        last_step: impl AsyncFnOnce() -> Result<(), CliError>,
    ) -> Result<CliOutput, CliError> {
        let Self {
            steps,
            shows_identity,
            network_plan,
            mut startup_plan,
            team_plan,
            mut harness_plan,
            should_offer_notifications,
            uses_keyring,
            skipped,
        } = self;
        switch::finish(context).await?;
        if should_offer_notifications {
            ConfigFile::turn_on(&context.home()?, "notify.desktop")?;
        }
        network_plan.apply(context).await?;
        startup_plan.apply(context).await?;
        let archive = team_plan.apply(context, &startup_plan).await?;
        if uses_keyring {
            keyring::move_keys(context, &startup_plan).await?;
        }
        // A folder that also has other files is the person's own.
        let home = context.home()?;
        if HomeFileInventory::scan(&home, &[]).is_ok_and(|inventory| inventory.others.is_empty()) {
            files::hide_from_git(&home).with_path("write", &home)?;
        }
        let link = context.connect().await?;
        CliMailbox::of(context, None)?.open(&link).await?;
        harness_plan.apply();
        if let Some(invite) = team_plan.invite() {
            invite.own_devices.settle(context, &link).await?;
            invite.inviter.offer_as_approver(context, &link).await;
            history::offer_links(context, &link, |_| true).await;
        }
        last_step().await?;
        let mut problems = health::setup_problems(context, !skipped.no_setup).await?;
        problems.retain(|(id, why)| !harness_plan.mark_broken(id, why.clone()));

        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        let names = DisplayNames::of(&link, &status.identity).await;
        let mut facts = team_facts(&status, &names, shows_identity);
        facts.add_optional("Archive", archive.as_deref().map(path::display_path));
        facts.add("Daemon", startup_plan.describe_autostart());
        facts.add_optional(
            "Resumed",
            (!startup_plan.resumed.is_empty()).then(|| startup_plan.resumed.join(", ")),
        );
        facts.add_optional("At logout", startup_plan.logout_note(context));
        harness_plan.add_status_rows(&mut facts, skipped.no_setup);
        for &harness in Harness::EVERY {
            for words in describe_other_accounts(context, harness) {
                facts.add(harness.title(), words);
            }
        }
        facts.add_optional("Keys", keyring::advice(context));
        for (_, why) in &problems {
            facts.add("Problem", why);
        }

        let identity = status.identity.as_ref();
        let document = json!({
            "done": true,
            "changed": !steps.is_empty(),
            "person": identity.map(|identity| &identity.person),
            "label": identity.map(|identity| &identity.label),
            "team": status.team.as_ref().map(|team| team.id),
            "relay": status.relay.url,
            "service": startup_plan.service_file().map(|file| file.to_string_lossy()),
            "archive": archive.as_ref().map(|folder| folder.to_string_lossy()),
            "resumed": startup_plan.resumed,
            "harnesses": harness_plan.to_json(),
            "problems": problems.iter().map(|(_, why)| why).collect::<Vec<_>>(),
        });
        let heading = match (harness_plan.has_failed(), steps.is_empty()) {
            (true, _) => "Set up, except for the harnesses that are marked below.",
            _ if !problems.is_empty() => "Set up, but not ready: see the problems below.",
            (false, true) => "Already set up; nothing was changed.",
            (false, false) => "Ready.",
        };
        let heading = wrap_prose(context.screen.columns(), heading);
        let text = format!("{heading}\n{}", facts.render(&context.screen));
        let exit_code =
            if harness_plan.has_failed() { CliExitCode::Failed } else { CliExitCode::Done };
        Ok(CliOutput {
            exit: exit_code,
            ..CliOutput::new(document, text).with_note(next_steps(&status, &harness_plan))
        })
    }
}

/// Whether to offer desktop notifications: this is a desktop, the setting is unset, and the daemon
/// has not started yet.
fn offers_notifications(
    context: &CliContext,
    startup: &DaemonStartupPlan,
) -> Result<bool, CliError> {
    // A further team takes the first one's choice.
    Ok(context.environment.desktop
        && context.team()?.is_none_or(|chosen| chosen.row.is_first())
        && !startup.is_running
        && ConfigFile::read(&context.home()?)?.get(&["notify", "desktop"])?.is_none())
}

fn team_facts(status: &DaemonStatus, names: &DisplayNames, shows_identity: bool) -> KeyValueList {
    let mut facts = KeyValueList::default();
    if shows_identity && let Some(me) = &status.identity {
        facts.add("You", format!("{}@{}", names.typeable_name(&me.person), me.label));
    }
    facts.add_optional(
        "Team",
        status.team.as_ref().map(|team| render::safe_line(team.name.as_str())),
    );
    match &status.relay_route {
        Some(route) => {
            facts.add("Relay", format!("through {}", reach::server_name(&route.rendezvous)))
        }
        None => facts.add("Relay", status.relay.url.as_ref().map_or(PERSONAL, RelayUrl::as_str)),
    };
    facts
}

fn next_steps(status: &DaemonStatus, harnesses: &InitHarnessPlan) -> String {
    let mut text = format!("\nNext:\n{}", harnesses.first_suggestion());
    let mut suggestions = vec![("messaging why FILE:LINE", "find out why a line is as it is")];
    if status.team.as_ref().is_none_or(|team| team.members > 1) {
        suggestions.push(("messaging answer", "answer a colleague's question"));
    }
    suggestions.extend([
        ("messaging agents", "list your running agents"),
        ("messaging ask me/NAME TEXT", "ask one of them"),
        match &status.team {
            Some(team) if team.role == Role::Admin => {
                ("messaging invite NAME", "invite a teammate")
            }
            Some(_) => ("messaging contact list", "see your teammates"),
            None => ("messaging people search NAME", "find a colleague"),
        },
    ]);
    for (command, purpose) in suggestions {
        text += &format!("\n  {command:<28} {purpose}");
    }
    text
}
