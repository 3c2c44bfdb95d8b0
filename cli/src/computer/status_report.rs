//! Collects and formats the state of this device.
//! Spec: §11

mod exchanges;
pub(crate) mod other_teams;
mod relay_error;
pub(crate) mod waiting_counts;
mod warnings;

use std::borrow::Borrow as _;
use std::collections::BTreeMap;
use std::time::Duration;

use messaging_actions::chat_text::repair_advice;
use messaging_actions::names::DisplayNames;
use messaging_actions::needs::{AttentionItemSummary, AttentionKind, AwaitedExchange};
use messaging_actions::team_repair::describe_silent_host;
use messaging_actions::wording::count_with_noun;
use messaging_actions::worker_rows::WorkerRow;
use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::jcs;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::methods::activity::Approvals;
use messaging_ipc::methods::notice::{Counts, ListNotices};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::TeamRepair;
use messaging_ipc::shapes::{
    Binding, DaemonAlarm, DaemonHealth, DaemonState, DaemonStatus, DeviceStatus, DirectoryHealth,
    Encryption, IdentityView, Notice, NoticeKind, RealmKind, RelayState,
};
use messaging_runtime::hosting::HostedRelayConfig;
use serde_json::{Value, json};

use crate::agents::shares::ListedShare;
use crate::computer::network::{CLASSICAL_TLS, has_classical_tls};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::mail::conversations;
use crate::people::team;
use crate::people::team::hosted_relay::probe;
use crate::people::team::reach;
use crate::people::team::role_name;
use crate::terminal::render::{
    CliOutput, KeyValueList, format_future_time, format_past_time, format_since,
};
use crate::terminal::screen::{OutputSettings, TextStyle};
pub(crate) use relay_error::{current_relay_error, current_relay_error_cause, relay_remedy};
use waiting_counts::describe_waiting_items;

/// The relay status shown for a personal team.
pub(crate) const PERSONAL: &str = "none: a personal team needs no relay";

/// The warning for a team with one admin device, and its remedy.
pub(crate) const ONLY_ADMIN: &str =
    "this is the team's only admin device: if it is lost, nobody can invite or remove anyone";
pub(crate) const ADD_AN_ADMIN: &str =
    "run `messaging team role PERSON@LABEL admin` for a second device.";

/// The status of a home that has a team's settings but no database.
pub(crate) const RECOVERING: &str =
    "its database is missing; with identity.json it is recovered as soon as the relay accepts it";

/// The most needs that the text lists. JSON has all.
const LISTED_NEEDS: usize = 20;

/// How long waiting hooks get to reach a new daemon. They try five times a second.
const RECONNECT_MS: u64 = 2_000;

/// The data that `status` fetches from the daemon.
pub(crate) struct StatusCommandData {
    /// The daemon's health summary.
    pub(crate) health: DaemonHealth,
    /// The daemon's full status.
    pub(crate) status: DaemonStatus,
    /// This device's membership in its realm. May be `None` if the database is damaged.
    pub(crate) device: Option<DeviceStatus>,
    /// The counts of items waiting for the person.
    pub(crate) counts: Option<Counts>,
    /// The alerts about approvers, browsers and offers that were turned off.
    pub(crate) turned_off: Vec<Notice>,
    /// A sentence for each channel whose member lists differ.
    pub(crate) channel_advice: Vec<String>,
    /// The pending permission prompts.
    pub(crate) approvals: Approvals,
    /// What waits for the person.
    pub(crate) needs: Vec<AttentionItemSummary>,
    /// How many unread messages are among those needs.
    pub(crate) unread_in_needs: u64,
    /// How many messages the relay has yet to accept.
    pub(crate) unsent: u64,
    /// The people from whom more messages are coming.
    pub(crate) backlogs: Vec<PersonId>,
    /// What the person waits for.
    pub(crate) awaited: Vec<AwaitedExchange>,
    /// The link of each worker whose pull request waits for its reviewers.
    pub(crate) in_review: BTreeMap<String, String>,
    /// The running workers, and those that wait.
    pub(crate) workers: Vec<WorkerRow>,
    /// This device's shares.
    pub(crate) shares: Vec<ListedShare>,
    /// The state of each agent, by its name.
    pub(crate) states: BTreeMap<String, &'static str>,
    /// Whether the setting `tls.postQuantum` is off.
    pub(crate) has_classical_tls: bool,
    /// Whether the team's route leads to this computer. Its daemon does not use that route itself.
    pub(crate) hosts_route: bool,
    /// Whether this computer has hosted the team's relay, and has nothing left of its settings.
    pub(crate) has_lost_relay_folder: bool,
    /// Why the members cannot use that route.
    pub(crate) route_failure: Option<CliError>,
    /// Whether the hosted relay has had too little time to reach its rendezvous server.
    pub(crate) is_route_starting: bool,
    /// The devices that have yet to move to the team's new host.
    pub(crate) awaited_devices: Vec<String>,
    /// Why the disk, the hooks, the hosted relay, tau or SCP do not work, each with its row's label.
    pub(crate) server_problems: Vec<(&'static str, String)>,
    /// The installed harnesses that have no messaging tools.
    pub(crate) not_set_up: Vec<Harness>,
    /// The running SCP servers.
    pub(crate) scp: Vec<serde_json::Value>,
    /// The display names of this device's person and of their peers.
    pub(crate) names: DisplayNames,
    /// The person's other teams.
    pub(crate) teams: other_teams::TeamsStatus,
}

impl StatusCommandData {
    /// Fetches the overview from the daemon, with the person's counts if `counts` is set.
    pub(crate) async fn fetch(
        context: &CliContext,
        link: &DaemonLink<'_>,
        counts: bool,
    ) -> Result<Self, CliError> {
        let waiting_items_future = async {
            let notice_params =
                ListNotices { limit: Count::clamped(u64::MAX), ..ListNotices::default() };
            if counts { Some(link.call::<call::NoticeList>(&notice_params).await) } else { None }
        };
        let (device, notices) =
            tokio::join!(link.call::<call::DeviceStatus>(&Nothing {}), waiting_items_future);
        // Fetch these last, so that they reflect any database damage that the calls above found.
        let (health, status) = tokio::try_join!(
            link.call::<call::DaemonHealth>(&Nothing {}),
            link.call::<call::DaemonStatus>(&Nothing {})
        )?;
        let is_damaged = status.damaged.is_some();
        let notices =
            notices.map_or(Ok(None), |notices| ignore_damaged_db_error(is_damaged, notices))?;
        let listed_notices = notices.iter().flat_map(|list| &list.notices);
        let hosting_home = context.home().ok().filter(|home| {
            status.relay_route.is_some()
                && HostedRelayConfig::read(home).map(|hosting| hosting.relay) == status.relay.url
        });
        let awaited_members = match status.awaited_devices {
            Some(_) => team::relay::awaited_members(link).await.unwrap_or_default(),
            None => Vec::new(),
        };
        Ok(Self {
            awaited_devices: awaited_members.iter().map(team::member_name).collect(),
            hosts_route: hosting_home.is_some(),
            // A running relay outlives its files until the daemon stops.
            has_lost_relay_folder: (status.hosts_relay.is_some()
                || TeamRepair::of(&status) == Some(TeamRepair::HostAgain))
                && context.home().is_ok_and(|home| HostedRelayConfig::lacks_settings(&home)),
            route_failure: hosting_home.and_then(|home| probe::check_rendezvous(&home).err()),
            is_route_starting: probe::may_be_connecting(
                context.screen.now.distance(status.started_at),
            ),
            turned_off: listed_notices
                .filter(|notice| notice.kind == Some(NoticeKind::TurnedOff))
                .cloned()
                .collect(),
            device: ignore_damaged_db_error(is_damaged, device)?,
            counts: notices.map(|list| list.counts),
            names: DisplayNames::of(link, &status.identity).await,
            approvals: link.approvals().await,
            channel_advice: Vec::new(),
            needs: Vec::new(),
            unread_in_needs: 0,
            unsent: 0,
            backlogs: Vec::new(),
            awaited: Vec::new(),
            in_review: BTreeMap::new(),
            workers: Vec::new(),
            shares: Vec::new(),
            states: BTreeMap::new(),
            has_classical_tls: false,
            scp: Vec::new(),
            teams: Default::default(),
            server_problems: Vec::new(),
            not_set_up: Vec::new(),
            health,
            status,
        })
    }

    /// Fetches the needs once a new daemon has had time to connect, and agents to repeat their requests.
    pub(crate) async fn fetch_when_settled(
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<Self, CliError> {
        let mut initial_status = Self::with_needs(context, link).await?;
        if team::relay::await_first_connection(context, link, &initial_status.status).await {
            initial_status = Self::with_needs(context, link).await?;
        }

        let daemon_uptime = context.screen.now.distance(initial_status.status.started_at);
        if initial_status.states.is_empty() || daemon_uptime >= RECONNECT_MS {
            return Ok(initial_status);
        }

        tokio::time::sleep(Duration::from_millis(RECONNECT_MS - daemon_uptime)).await;
        Self::with_needs(context, link).await
    }

    /// Fetches the overview with the list of what waits for the person.
    pub(crate) async fn with_needs(
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<Self, CliError> {
        let mut overview = Self::fetch(context, link, true).await?;
        overview.has_classical_tls = context.home().is_ok_and(|home| has_classical_tls(&home));
        if let Ok(home) = context.home() {
            overview.server_problems = warnings::find_server_problems(&home, &overview.status);
        }
        // A damaged database gives no counts, and no needs either.
        if overview.status.identity.is_some() && overview.counts.is_some() {
            let home = context.home().unwrap_or_default();
            let status_and_health = (overview.status.clone(), overview.health.clone());
            let device_overview = messaging_actions::overview::DeviceOverview::read_needs(
                link.borrow(),
                &home,
                status_and_health,
            )
            .await?;
            overview.needs = device_overview
                .attention_items()
                .into_iter()
                .map(|need| need.summary(&device_overview))
                .collect();
            let workers_in_review =
                device_overview.waiting.iter().filter(|ended| ended.facts.in_review);
            overview.in_review = workers_in_review
                .filter_map(|ended| {
                    Some((ended.record.handle().to_string(), ended.facts.request_link_or_branch()?))
                })
                .collect();
            let mut channels = conversations::list_conversations(link).await.unwrap_or_default();
            channels.retain(|view| !view.disputed.is_empty());
            let names = link.fetch_display_names(&channels).await;
            overview.channel_advice =
                channels.iter().filter_map(|view| repair_advice(&names, view)).collect();
            // An agent cannot list them, and `doctor` reports a damaged file.
            overview.shares = ListedShare::fetch_all(context, link).await.unwrap_or_default();
            overview.workers = device_overview.worker_rows();
            overview.states = device_overview
                .agent_states()
                .map(|(name, state)| (name.to_owned(), state.as_str()))
                .collect();
            overview.unread_in_needs = device_overview.count_unread_in_needs();
            overview.unsent = device_overview.attention.unsent;
            overview.awaited = device_overview.awaited_exchanges();
            overview.backlogs = device_overview.attention.backlogs;
            overview.names = device_overview.names;
        }
        Ok(overview)
    }

    /// Lists the needs that have no line of their own, as alarms have.
    pub(crate) fn listed_needs(&self) -> Vec<&AttentionItemSummary> {
        let has_line = |need: &AttentionItemSummary| {
            need.kind == AttentionKind::Alarm
                || self.turned_off.iter().any(|notice| notice.id == need.id)
        };
        self.needs.iter().filter(|need| !has_line(need)).collect()
    }

    /// Whether the home is in a key directory.
    pub(crate) fn is_in_directory(&self) -> bool {
        self.status.realm.kind == RealmKind::Directory
    }

    /// Whether this device could not be checked against the directory for two hours. A brief
    /// disconnect does not count.
    pub(crate) fn is_directory_check_overdue(&self) -> bool {
        self.status.unchecked.is_some()
    }

    /// Whether the settings name a team's relay but the database has no team, which means that the
    /// database was lost.
    pub(crate) fn lacks_database(&self) -> bool {
        self.status.realm.kind == RealmKind::None && self.status.relay.url.is_some()
    }

    /// Formats this device's name as others see it: `bob@laptop`.
    pub(crate) fn device_name(&self, identity: &IdentityView) -> String {
        format!("{}@{}", self.names.typeable_name(&identity.person), identity.label)
    }

    /// Builds the report, as JSON and as text.
    pub(crate) fn build_report(&self, screen: &OutputSettings, is_brief: bool) -> CliOutput {
        let mut document =
            json!({"health": to_json_value(&self.health), "status": to_json_value(&self.status)});
        if let Some(members) = document.as_object_mut() {
            members.extend(
                self.device.iter().map(|device| ("device".to_owned(), to_json_value(device))),
            );
            members.extend(
                self.counts.iter().map(|counts| ("counts".to_owned(), to_json_value(counts))),
            );
        }
        if !self.turned_off.is_empty() {
            document["turnedOff"] = to_json_value(&self.turned_off);
        }
        if !self.not_set_up.is_empty() {
            document["notSetUp"] = self.not_set_up.iter().map(|harness| harness.name()).collect();
        }
        if !self.shares.is_empty() {
            document["shares"] = self.shares.iter().map(ListedShare::to_json).collect();
        }
        if self.counts.is_some() {
            document["needs"] = json!(self.needs);
            document["agents"] = json!(self.states);
        }
        self.add_exchanges_to_json(&mut document);
        self.teams.add_to_json(&mut document);
        if let Some(counts) = document.get_mut("counts") {
            counts["approvals"] = self.approvals.approvals.len().into();
        }
        if is_brief {
            return CliOutput::new(document, self.render_brief(screen));
        }

        let mut facts = self.status_rows(screen);
        facts.add_optional("TLS", self.has_classical_tls.then_some(CLASSICAL_TLS));
        facts.add_optional("Away", self.approvals.away.then_some("on (`messaging away off`)"));
        for share in &self.shares {
            share.add_to_status(&mut facts);
        }
        for protocol in self.scp.iter().filter_map(|server| server["protocol"].as_str()) {
            facts.add("SCP", format!("{protocol} (subset)"));
        }
        for (name, lines) in self.lines_of_other_teams(screen, usize::MAX) {
            for line in lines {
                facts.add_styled(
                    "Needs you",
                    format!("in {name}: {}", line.to_sentence()),
                    TextStyle::Warn,
                );
            }
        }
        let exchanges =
            if screen.tty { self.render_exchanges(screen, usize::MAX) } else { String::new() };
        CliOutput::new(document, facts.render(screen) + &exchanges)
    }

    fn status_rows(&self, screen: &OutputSettings) -> KeyValueList {
        let status = &self.status;
        let mut facts = self.warning_rows();
        let needs = self.listed_needs();
        for need in needs.iter().take(LISTED_NEEDS) {
            let text =
                format!("{} {} (`{}`)", need.kind.as_str(), need.summary_line(), need.command);
            facts.add_styled("Needs you", text, TextStyle::Warn);
        }
        if let Some(more @ 1..) = needs.len().checked_sub(LISTED_NEEDS) {
            facts.add_styled("Needs you", format!("{more} more (`messaging ui`)"), TextStyle::Warn);
        }

        for (name, link) in &self.in_review {
            facts.add("In review", format!("{name}: {link}"));
        }

        let state = match status.state {
            DaemonState::Starting => "starting",
            DaemonState::Running => "running",
            DaemonState::Stopping => "stopping",
        };
        let uptime_text = format_since(screen, status.started_at);
        facts.add(
            "Daemon",
            format!("{state}, version {}, process {}, {uptime_text}", status.version, status.pid),
        );
        if let Some(identity) = &status.identity {
            facts.add("Device", format!("{} ({})", self.device_name(identity), identity.device));
        }
        if let Some((text, style)) = self.device_problem() {
            facts.add_styled("Device", text, style);
        }
        if let Some(team) = &status.team {
            let device_count_text = count_with_noun(team.members, "device");
            facts.add(
                "Team",
                format!(
                    "{}, {device_count_text}, role {}, entry {}",
                    team.name.as_str(),
                    role_name(team.role),
                    team.seq
                ),
            );
            facts.add("Team id", team.id);
            if team.only_admin.is_some() {
                facts.add_styled(
                    "Warning",
                    format!("{ONLY_ADMIN}; {ADD_AN_ADMIN}"),
                    TextStyle::Warn,
                );
            }
        }
        if let Some(head) = self.device.as_ref().and_then(|device| device.head.as_ref()) {
            let (word, style) = match self.health.directory {
                DirectoryHealth::Ok => ("checked", TextStyle::Good),
                DirectoryHealth::Unavailable if self.is_directory_check_overdue() => {
                    ("unreachable for two hours", TextStyle::Warn)
                }
                DirectoryHealth::Unavailable => ("unreachable", TextStyle::Warn),
                DirectoryHealth::Alarm => ("not trusted", TextStyle::Bad),
            };
            let text = format!("{word}, epoch of {}", format_past_time(screen, head.ts));
            facts.add_styled("Directory", text, style);
        }
        facts.add_styled(
            "Relay",
            self.describe_relay(screen),
            match status.relay.state {
                RelayState::Connected => TextStyle::Good,
                _ if status.is_personal() => TextStyle::Good,
                RelayState::Connecting | RelayState::Offline => TextStyle::Warn,
            },
        );
        if let Some(next) = relay_remedy(status) {
            facts.add("Next", next);
        } else if let Some(delay) = status.delay {
            facts.add("Unsent", delay.meaning()).add("Next", crate::mail::waiting::remedy(delay));
        }
        facts.add_optional(
            "Encryption",
            status.encryption.as_ref().map(describe_post_quantum_coverage),
        );
        if let Some(rotation) = status.rotation.as_ref().and_then(|rotation| rotation.next_at) {
            facts.add("Next key", format_future_time(screen, rotation));
        }
        if let Some(counts) = &self.counts {
            let mut waiting_descriptions = describe_waiting_items(counts);
            let prompt_count = self.approvals.approvals.len() as u64;
            if prompt_count > 0 {
                waiting_descriptions.push(format!(
                    "{} (`messaging request list`)",
                    count_with_noun(prompt_count, "permission prompt")
                ));
            }
            waiting_descriptions.extend(self.describe_unsent());
            waiting_descriptions.extend(self.describe_backlogs());
            if waiting_descriptions.is_empty() && !needs.is_empty() {
                waiting_descriptions
                    .push(format!("{} above", count_with_noun(needs.len() as u64, "item")));
            }
            facts.add(
                "Waiting",
                if waiting_descriptions.is_empty() {
                    "nothing".to_owned()
                } else {
                    waiting_descriptions.join(", ")
                },
            );
        }
        facts
    }

    /// Describes what prevents this device from working, now or soon, and how to fix it.
    pub(crate) fn device_problem(&self) -> Option<(&'static str, TextStyle)> {
        let Some(device) = &self.device else {
            return self.status.identity.is_none().then_some(("unknown", TextStyle::Warn));
        };
        let has_identity = self.status.identity.is_some();
        let keys_missing = self.status.alarm == Some(DaemonAlarm::KeysMissing);
        Some(match (self.is_in_directory(), device.binding) {
            (true, Binding::Removed) => (
                "removed from its account; run `messaging login` with another folder (--home)",
                TextStyle::Bad,
            ),
            (true, Binding::Replace) => {
                ("key replacement is unfinished; run `messaging replace`", TextStyle::Warn)
            }
            _ if keys_missing => ("its keys are missing", TextStyle::Bad),
            (true, Binding::AttestDue) => {
                ("must sign in again soon; run `messaging login`", TextStyle::Warn)
            }
            _ if has_identity => return None,
            (true, Binding::None) => ("not signed in; run `messaging login`", TextStyle::Warn),
            (true, Binding::Bound) => {
                ("signed in; publishing its keys to the directory", TextStyle::Warn)
            }
            (false, Binding::Removed) => (
                "no longer in its team; to join one again, run `messaging join -`, which archives this one",
                TextStyle::Bad,
            ),
            _ if self.lacks_database() => (RECOVERING, TextStyle::Warn),
            (false, _) => (
                "not set up; run `messaging init`, `messaging join -` with an invitation, or `messaging login <directory>`",
                TextStyle::Warn,
            ),
        })
    }

    pub(crate) fn describe_relay(&self, screen: &OutputSettings) -> String {
        if self.status.is_personal() {
            return PERSONAL.to_owned();
        }
        let relay = &self.status.relay;
        let mut text = match relay.state {
            RelayState::Connected => "connected",
            RelayState::Connecting => "connecting",
            RelayState::Offline => "offline",
        }
        .to_owned();
        if self.hosts_route {
            text += ", on this computer";
        } else if let Some(path) = self.status.route_path.as_ref().map(reach::describe_path) {
            text += &format!(", {path}");
        } else if let Some(route) = &self.status.relay_route {
            text += &format!(", with {}", reach::server_name(&route.rendezvous));
        } else if let Some(url) = &relay.url {
            text += &format!(", {url}");
        }
        if let Some(at) = relay.since {
            text += &format!(", {}", format_since(screen, at));
        }
        if let Some(error) = current_relay_error(relay) {
            text += &format!(", last failure: {error}");
        }
        if self.status.relay_host.is_some() {
            text.extend(describe_silent_host(&self.status).map(|words| format!("; {words}")));
        }
        text
    }

    /// Returns the alarms, most severe first.
    pub(crate) fn alarms(&self) -> Vec<String> {
        let key_revoked_alarm = self.status.key_revoked.map(|_| {
            "an admin revoked this device's encryption key: it cannot read new messages".to_owned()
        });
        key_revoked_alarm
            .into_iter()
            .chain(messaging_actions::wording::alarms(&self.status, &self.health))
            .collect()
    }
}

/// Says to how many of the known devices mail is sealed with X-Wing.
pub(crate) fn describe_post_quantum_coverage(encryption: &Encryption) -> String {
    let device_count =
        encryption.post_quantum + (encryption.classical.len() + encryption.withheld.len()) as u64;
    format!(
        "post-quantum to {} of {}",
        encryption.post_quantum,
        count_with_noun(device_count, "device")
    )
}

/// Converts a failure that a damaged database caused into `None`.
fn ignore_damaged_db_error<T>(
    is_damaged: bool,
    answer: Result<T, CliError>,
) -> Result<Option<T>, CliError> {
    match answer {
        Err(fault) if is_damaged && fault.code == Code::Internal => Ok(None),
        answer => answer.map(Some),
    }
}

fn to_json_value(of: &impl serde::Serialize) -> Value {
    // These values arrived as JSON, so serializing them cannot fail.
    jcs::to_value(of).unwrap_or_default()
}
