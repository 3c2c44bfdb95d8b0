//! The team step of `init`: creates a personal team, gives it a relay, or joins another team.
//! Spec: §4, §8.9

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::{Hash, Label, RelayUrl, RosterPerson, TeamName};
use messaging_core::limits::TICKET_CHARS;
use messaging_core::route::RelayRoute;
use messaging_core::ticket::{InviteTicket, Pinned};
use messaging_ipc::call;
use messaging_ipc::methods::team::{CreatePersonal, Join};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Secret;
use messaging_ipc::shapes::{DaemonStatus, RealmKind, RelayState};

use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::startup::DaemonStartupPlan;
use crate::computer::home::switch;
use crate::computer::home::team_archive::{invalid_state_error, is_team_unusable, workers_warning};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::PastedInput;
use crate::people::devices::confirming::ConfirmDevicesArgs;
use crate::people::devices::inviter::{self, InvitingDevice};
use crate::people::team::only_person::OnePersonTeam;
use crate::people::team::{self, reach, relay, token};
use crate::terminal::prompt::plan::explanation;
use crate::terminal::render;

/// The team options from the command line.
#[derive(Default)]
pub(crate) struct InitTeamOptions {
    pub(crate) person: Option<RosterPerson>,
    pub(crate) label: Option<Label>,
    /// The name of a team that is created. By default it is named after the person.
    pub(crate) team_name: Option<TeamName>,
    pub(crate) invite: Option<ParsedInviteTicket>,
    /// Whether an invite to the home's own team may move the device to another relay, or make it join anew.
    pub(crate) may_rejoin: bool,
    pub(crate) relay: Option<RelayUrl>,
    pub(crate) key: Option<Hash>,
    pub(crate) route: Option<RelayRoute>,
}

/// An invite ticket, as text and decoded.
pub(crate) struct ParsedInviteTicket {
    text: Secret<TICKET_CHARS>,
    pub(crate) ticket: InviteTicket,
    relay_key: Option<Hash>,
    route: Option<RelayRoute>,
    pub(crate) inviter: InvitingDevice,
    pub(crate) own_devices: ConfirmDevicesArgs,
}

impl ParsedInviteTicket {
    /// Reads the value of `--join`.
    pub(crate) async fn read(
        value: &str,
        own_devices: ConfirmDevicesArgs,
    ) -> Result<Self, CliError> {
        let pasted_ticket = match value {
            "-" => PastedInput::read::<InviteTicket>("Ticket: ", true).await,
            _ => PastedInput::of(value),
        };
        let text = pasted_ticket.extract_secret::<InviteTicket>()?;
        let Pinned { inner: ticket, relay_key, route, .. } =
            pasted_ticket.decode::<Pinned<InviteTicket>>()?;
        let tickets = pasted_ticket.decode_all::<Pinned<InviteTicket>>();
        if let Some(other) = tickets.iter().find(|other| other.inner.person != ticket.person) {
            return Err(CliError::usage(
                format!(
                    "the text has invitations for both {} and {}",
                    ticket.person, other.inner.person
                ),
                "paste only your own.",
            ));
        }

        Ok(Self {
            text,
            ticket,
            relay_key,
            route,
            inviter: InvitingDevice::of_ticket(&pasted_ticket),
            own_devices,
        })
    }

    /// Whether a home is in the ticket's team.
    pub(crate) fn is_for_home(&self, home: &Path) -> Result<bool, CliError> {
        Ok(ConfigFile::read(home)?.get(&["teamId"])? == Some(self.ticket.team.as_str().into()))
    }

    /// Whether the context's home has other people in it, so that the ticket cannot replace its team.
    pub(crate) async fn needs_further_home(&self, context: &CliContext) -> Result<bool, CliError> {
        let (kind, _) = HomeRealmKind::of_home(context).await?;
        let is_kept =
            matches!(kind, HomeRealmKind::Directory | HomeRealmKind::Team { own_team: None, .. });
        Ok(is_kept && !self.is_for_home(&context.home()?)?)
    }

    /// Whether the ticket is for the team in the settings, but has another relay, pin or route.
    fn names_other_relay(&self, settings: &ConfigFile<'_>) -> Result<bool, CliError> {
        let differs = |key, value: Option<String>| {
            Ok::<_, CliError>(settings.get(&[key])? != value.map(Into::into))
        };
        Ok(!differs("teamId", Some(self.ticket.team.to_string()))?
            && (differs("relay", Some(self.ticket.relay.to_string()))?
                || differs("relayKey", self.relay_key.as_ref().map(Hash::to_string))?
                || differs("relayRoute", self.route.as_ref().map(RelayRoute::to_string))?))
    }

    /// Moves a member to the ticket's relay. Returns `false` if that relay's roster has no place for the device.
    async fn follow(&self, link: &DaemonLink<'_>) -> Result<bool, CliError> {
        match relay::set(link, self.ticket.relay.clone(), self.relay_key, self.route.clone()).await
        {
            Ok(_) => Ok(true),
            Err(fault) if matches!(fault.code, Code::NotMember | Code::RosterConflict) => Ok(false),
            // A removed founder is refused for offering the team's first entry.
            Err(fault) if fault.code == Code::Forbidden && fault.reason().is_none() => Ok(false),
            Err(fault) => Err(fault),
        }
    }

    fn join_steps(&self, label: &Label) -> Vec<String> {
        let InviteTicket { relay, person, name, .. } = &self.ticket;
        let name = name.as_ref().map_or("", TeamName::as_str);
        let address =
            if self.route.is_some() { String::new() } else { format!(", through {relay}") };

        let mut steps = vec![render::safe_line(&format!(
            "Join the team \"{name}\" as {person}@{label}{address}"
        ))];
        steps.extend(self.route.iter().flat_map(|route| reach::consent_lines(&route.rendezvous)));
        steps
    }

    /// Describes the move to the ticket's relay, and what happens if that relay refuses.
    fn rejoin_steps(&self, label: &Label) -> Vec<String> {
        let InviteTicket { relay, person, .. } = &self.ticket;
        let address = if self.route.is_some() { String::new() } else { format!(", {relay}") };
        let mut steps =
            vec![render::safe_line(&format!("Move this device to the ticket's relay{address}"))];
        steps.extend(self.route.iter().flat_map(|route| reach::consent_lines(&route.rendezvous)));
        steps.push(format!(
            "If that relay refuses this device, archive your membership, and join anew as \
             {person}@{label}"
        ));
        steps.push(
            "    Your keys, chats and unsent mail then stay in archive/ in messaging's folder. \
             That mail is not sent."
                .to_owned(),
        );
        steps
    }

    /// Redeems the ticket through a daemon that has no team yet.
    pub(crate) async fn redeem(
        &self,
        link: &DaemonLink<'_>,
        label: &Label,
    ) -> Result<(), CliError> {
        let params = Join { ticket: self.text.clone(), label: label.clone() };
        let join_result =
            link.call_with_progress::<call::TeamJoin>("joining the team", &params).await;
        join_result.map(drop).map_err(|fault| {
            inviter::suggest_asking_inviter(fault, &self.ticket.relay, self.route.as_ref())
        })
    }
}

/// The kind of realm that a home belongs to.
#[derive(Clone, PartialEq, Eq)]
enum HomeRealmKind {
    Nothing,
    Personal {
        person: String,
    },
    Team {
        person: String,
        relay: String,
        /// Set if the running daemon knows of no other person in it.
        own_team: Option<OnePersonTeam>,
    },
    /// A team that this device was removed from, or whose database is lost.
    Stranded,
    Directory,
}

impl HomeRealmKind {
    /// Also returns the context of the team that an interrupted run has joined, which then counts as the home's.
    async fn of_home(context: &CliContext) -> Result<(Self, Option<CliContext>), CliError> {
        let pending_switch = switch::pending_switch_context(context)?;
        let kind = match &pending_switch {
            Some(joined) => Self::of_settings(joined)?,
            None if control::is_running(context).await? => {
                Self::of_daemon(&context.connect().await?, &context.home()?).await?
            }
            None => Self::of_settings(context)?,
        };
        Ok((kind, pending_switch))
    }

    async fn of_daemon(link: &DaemonLink<'_>, home: &Path) -> Result<Self, CliError> {
        let mut status = fetch_daemon_status(link).await?;
        if status.relay.url.is_some() && status.relay.state != RelayState::Connected {
            // Wait for the relay. Its response shows whether the device is still a member, and lets
            // a device that lost its database recover.
            relay::await_connection(link).await;
            status = fetch_daemon_status(link).await?;
        }
        if is_team_unusable(link, &status).await? {
            return Ok(Self::Stranded);
        }
        match (status.realm.kind, &status.identity, &status.relay.url) {
            (RealmKind::Directory, ..) => Ok(Self::Directory),
            (_, Some(me), None) => Ok(Self::Personal { person: me.person.to_string() }),
            (_, Some(me), Some(url)) => {
                let own_team =
                    OnePersonTeam::of(&team::list(link).await?, status.relay.state, home);
                Ok(Self::Team { person: me.person.to_string(), relay: url.to_string(), own_team })
            }
            (RealmKind::None, None, _) => Ok(Self::Nothing),
            (RealmKind::Roster, None, _) => Err(invalid_state_error(
                "this device's keys are missing",
                "run `messaging doctor`.",
            )),
        }
    }

    /// Reads the state from the settings, for a home whose daemon is not running.
    fn of_settings(context: &CliContext) -> Result<Self, CliError> {
        let home = context.home()?;
        let file = ConfigFile::read(&home)?;
        let text = |key| {
            Ok::<_, CliError>(file.get(&[key])?.and_then(|value| value.as_str().map(str::to_owned)))
        };
        Ok(match (file.get(&["realm"])?, text("person")?, text("relay")?) {
            (Some(_), ..) => Self::Directory,
            (None, Some(person), Some(relay)) => Self::Team { person, relay, own_team: None },
            (None, Some(person), None) => Self::Personal { person },
            (None, None, _) => Self::Nothing,
        })
    }
}

/// The plan for the team step.
pub(crate) struct InitTeamPlan {
    options: InitTeamOptions,
    person: RosterPerson,
    label: Label,
    /// The home's state when the plan was made.
    state: HomeRealmKind,
    /// Whether an earlier run joined a team but was interrupted before switching to it.
    is_switching: bool,
    /// Whether `--key` or `--route` differs from the stored one.
    has_new_access: bool,
    /// Whether the device follows the invite to another relay of its team.
    is_rejoining: bool,
    /// The team that is archived, because the invite is to another.
    replaced_team: Option<OnePersonTeam>,
    /// Whether the invite has an access token that the home lacks.
    has_new_token: bool,
    workers_warning: Option<String>,
}

impl InitTeamPlan {
    /// Inspects the home and plans the step.
    ///
    /// Errors: the options contradict the team that the home is in.
    pub(crate) async fn plan(
        context: &CliContext,
        options: InitTeamOptions,
    ) -> Result<Self, CliError> {
        let person = match (&options.person, &options.invite) {
            (Some(person), Some(invite)) if *person != invite.ticket.person => {
                let message = format!("the ticket is for {}, not {person}", invite.ticket.person);
                return Err(CliError::usage(message, "omit --person, or ask for another ticket."));
            }
            (Some(person), _) => person.clone(),
            (None, _) => person_from_login(context)?,
        };
        team::check_name(&person)?;
        let label = team::label_or_default(options.label.clone())?;
        let (realm_kind, pending_switch) = HomeRealmKind::of_home(context).await?;
        let home = context.home()?;
        let settings = ConfigFile::read(&home)?;
        let stored_key = settings.get(&["relayKey"])?;
        let stored_route = settings.get(&["relayRoute"])?;
        let has_new_access = options.key.is_some_and(|key| stored_key != Some(key.as_str().into()))
            || options
                .route
                .as_ref()
                .is_some_and(|route| stored_route != Some(route.to_string().into()));
        let has_other_relay = match (&options.invite, &realm_kind, &pending_switch) {
            (Some(invite), HomeRealmKind::Team { .. }, None) => {
                invite.names_other_relay(&settings)?
            }
            _ => false,
        };
        if has_other_relay && !options.may_rejoin {
            context.print_note(
                "Warning: the ticket names another relay. To move there, run `messaging join -`.",
            );
        }

        let replaced_team = match (&options.invite, &realm_kind) {
            (Some(invite), HomeRealmKind::Team { own_team: Some(own_team), .. })
                if settings.get(&["teamId"])? != Some(invite.ticket.team.as_str().into()) =>
            {
                // `--yes` answers only for what the released command did.
                if !options.may_rejoin || context.globals.yes {
                    let fault = other_team_error(true);
                    // `team leave` needs the old relay.
                    let remedy = "run `messaging join -` in a terminal and without --yes. It archives the old team.";
                    return Err(if own_team.may_be_outdated {
                        fault.with_remedy(remedy)
                    } else {
                        fault
                    });
                }
                Some(own_team.clone())
            }
            _ => None,
        };

        let membership = Self {
            replaced_team,
            workers_warning: workers_warning(context)?,
            has_new_token: options
                .invite
                .as_ref()
                .is_some_and(|invite| token::is_new_in_ticket(&home, invite.text.expose())),
            is_rejoining: has_other_relay && options.may_rejoin,
            options,
            person,
            label,
            state: realm_kind,
            has_new_access,
            is_switching: pending_switch.is_some(),
        };
        membership.check_options(&membership.state)?;
        Ok(membership)
    }

    /// Whether the home has never been set up.
    pub(crate) fn is_new_home(&self) -> bool {
        self.state == HomeRealmKind::Nothing
    }

    /// Whether the person's own team is archived, which `--yes` does not confirm.
    pub(crate) const fn replaces_own_team(&self) -> bool {
        self.replaced_team.is_some()
    }

    pub(crate) const fn invite(&self) -> Option<&ParsedInviteTicket> {
        self.options.invite.as_ref()
    }

    fn check_options(&self, state: &HomeRealmKind) -> Result<(), CliError> {
        let InitTeamOptions { person: wished, invite, relay, .. } = &self.options;
        match state {
            HomeRealmKind::Directory if invite.is_some() || relay.is_some() => {
                Err(invalid_state_error(
                    "this messaging folder is in a key directory, so it cannot be in a team",
                    "to be in both, run `messaging join -` in the project's folder, without --home and MESSAGING_HOME.",
                ))
            }
            // Refuse rather than start over, which would separate this device's keys from their
            // team.
            HomeRealmKind::Stranded if invite.is_none() => Err(invalid_state_error(
                "this messaging folder belongs to a team, but the device left or was removed, or \
                 its database is missing",
                "see `messaging status`. To start again, run `messaging team leave`, which \
                 archives the team.",
            )),
            HomeRealmKind::Personal { person } | HomeRealmKind::Team { person, .. }
                if invite.is_none()
                    && wished.as_ref().is_some_and(|wished| wished.as_str() != person) =>
            {
                let message = format!(
                    "you are already {} here, and a name cannot change",
                    render::safe_line(person)
                );
                Err(invalid_state_error(message, "omit --person, or use another folder (--home)."))
            }
            _ => Ok(()),
        }
    }

    /// Describes the planned steps.
    pub(crate) fn steps(&self) -> Vec<String> {
        let Self { person, label, state, .. } = self;
        let mut steps = Vec::new();
        if self.is_switching {
            steps.push("Finish switching to the team that you joined".to_owned());
        }

        let archive_step = |team: &str| {
            format!("Archive {team}, with its keys and messages; your agents move to the new team")
        };
        match (&self.options.invite, state) {
            (Some(invite), HomeRealmKind::Nothing) => steps.extend(invite.join_steps(label)),
            (Some(invite), HomeRealmKind::Personal { .. }) => {
                steps.push(archive_step("your personal team"));
                steps.extend(invite.join_steps(label));
            }
            (Some(invite), HomeRealmKind::Stranded) => {
                steps.push(archive_step("your former team"));
                steps.extend(invite.join_steps(label));
            }
            (Some(invite), _) if self.replaced_team.is_some() => {
                steps.push(archive_step("your own team, which has no other person"));
                steps.extend(self.replaced_team.iter().flat_map(OnePersonTeam::consequences));
                steps.extend(invite.join_steps(label));
            }
            (Some(invite), _) if self.is_rejoining => steps.extend(invite.rejoin_steps(label)),
            (None, HomeRealmKind::Nothing) => steps.extend([
                match &self.options.team_name {
                    Some(_) => format!("Create that team, in which you are {person}@{label}"),
                    None => format!("Create a personal team, in which you are {person}@{label}"),
                },
                explanation("--person and --label change that."),
            ]),
            _ => {}
        }
        let may_archive = matches!(state, HomeRealmKind::Personal { .. } | HomeRealmKind::Stranded)
            || self.replaced_team.is_some()
            || self.is_rejoining;
        if self.options.invite.is_some() && may_archive {
            steps.extend(self.workers_warning.clone());
        }
        if self.has_new_token {
            steps.push("Save the invitation's access token for its rendezvous server".to_owned());
        }

        let relay = self.new_relay(state);
        steps.extend(
            relay.map(|relay| render::safe_line(&format!("Put the team on the relay {relay}"))),
        );
        if let Some(route) = relay.and(self.options.route.as_ref()) {
            steps.extend(reach::consent_lines(&route.rendezvous));
        }
        steps
    }

    fn new_relay(&self, state: &HomeRealmKind) -> Option<&RelayUrl> {
        let is_current_relay = |url: &RelayUrl| matches!(state, HomeRealmKind::Team { relay, .. } if relay == url.as_str());
        self.options.relay.as_ref().filter(|url| self.has_new_access || !is_current_relay(url))
    }

    /// Applies the plan to the state that the running daemon reports. Returns the archive's folder
    /// if a team was archived.
    pub(crate) async fn apply(
        &self,
        context: &CliContext,
        startup: &DaemonStartupPlan,
    ) -> Result<Option<PathBuf>, CliError> {
        let link = context.connect().await?;
        let state = HomeRealmKind::of_daemon(&link, &context.home()?).await?;
        let status = fetch_daemon_status(&link).await?;
        self.check_options(&state)?;
        if let Some(invite) = &self.options.invite {
            token::save_from_ticket(context, invite.text.expose())?;
        }

        let archive_and_join = async |invite| {
            let archive = switch::join_and_switch(context, invite, &self.label).await?;
            if let Some(team) = &self.replaced_team {
                team.archive_relay(context, &archive).await?;
            }
            startup.start(context).await?;
            relay::await_connection(&context.connect().await?).await;
            Ok(Some(archive))
        };
        match (&self.options.invite, &state) {
            (Some(invite), HomeRealmKind::Nothing) => {
                invite.redeem(&link, &self.label).await?;
                relay::await_connection_after(&link, status.relay.last_error_at).await;
            }
            (Some(invite), HomeRealmKind::Team { .. }) if self.is_rejoining => {
                let has_moved = invite.follow(&link).await?;
                return if has_moved { Ok(None) } else { archive_and_join(invite).await };
            }
            (Some(_), HomeRealmKind::Personal { .. } | HomeRealmKind::Stranded)
                if state != self.state =>
            {
                return Err(unplanned_archive_error());
            }
            (Some(invite), HomeRealmKind::Personal { .. } | HomeRealmKind::Stranded) => {
                return archive_and_join(invite).await;
            }
            (Some(invite), HomeRealmKind::Team { own_team, .. })
                if status.realm.id != Some(invite.ticket.team) =>
            {
                return match own_team {
                    Some(_) if *own_team == self.replaced_team => archive_and_join(invite).await,
                    Some(_) => Err(unplanned_archive_error()),
                    None => Err(other_team_error(false)),
                };
            }
            (None, HomeRealmKind::Nothing) => {
                let named_after_person = || TeamName::parse(&format!("{}'s team", self.person));
                let team = self.options.team_name.clone().map_or_else(named_after_person, Ok)?;
                let person = self.person.clone();
                let label = self.label.clone();
                link.call::<call::TeamCreatePersonal>(&CreatePersonal { team, person, label })
                    .await?;
            }
            _ => {}
        }

        if let Some(relay) = self.new_relay(&state) {
            relay::set(&link, relay.clone(), self.options.key, self.options.route.clone()).await?;
        }
        Ok(None)
    }
}

fn unplanned_archive_error() -> CliError {
    invalid_state_error(
        "this messaging folder has a team to archive, which the plan did not show",
        "run the command again.",
    )
}

fn other_team_error(is_only_person: bool) -> CliError {
    let remedy = if is_only_person {
        "you are its only person, so run `messaging team leave`, which archives it, and then run \
         this again."
    } else {
        "to switch teams, run `messaging team leave` first. To be in both, run `messaging join -` in \
         the project's folder, without --home and MESSAGING_HOME."
    };
    invalid_state_error(
        "this messaging folder is already in another team, which has a relay",
        remedy,
    )
}

pub(crate) async fn fetch_daemon_status(link: &DaemonLink<'_>) -> Result<DaemonStatus, CliError> {
    link.call::<call::DaemonStatus>(&Nothing {}).await
}

/// Derives a person's name from the login name, or returns `user` if the result is invalid.
fn person_from_login(context: &CliContext) -> Result<RosterPerson, CliError> {
    let login = context.environment.login.as_deref().unwrap_or_default().to_string_lossy();
    let name = RosterPerson::parse(&team::slugify(&login)).ok();
    match name.filter(|name| team::check_name(name).is_ok()) {
        Some(name) => Ok(name),
        None => Ok(RosterPerson::parse("user")?),
    }
}
