//! The status that a terminal shows: what needs the person, the workers, and one line of health.
//! Spec: §11

use messaging_actions::needs::{AttentionItemSummary, AttentionKind};
use messaging_actions::text::{truncate_to_width, width, wrap_with_prefix};
use messaging_actions::wording::count_with_noun;
use messaging_core::ids::Label;
use messaging_ipc::shapes::{Binding, DirectoryHealth, RelayState};
use messaging_worker::WorkerNextStep;

use crate::computer::status_report::{StatusCommandData, relay_remedy};
use crate::error::CliError;
use crate::teams::with_team_option;
use crate::terminal::render::{self, KeyValueList};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// The most lines that needs take, so that the workers stay on the screen.
const NEED_LINES: usize = 7;
const OTHER_TEAM_LINES: usize = 4;
/// The most awaited exchanges, and the most allowed conversations.
const EXCHANGE_LINES: usize = 3;
/// The fewest columns for a need's text. With less, its command goes on the next line.
const LEAST_TEXT: usize = 12;

/// One line under "Needs you".
pub(crate) struct NeedLine {
    /// The line that counts the others has none.
    kind: Option<AttentionKind>,
    text: String,
    command: String,
}

impl NeedLine {
    fn word(&self) -> &'static str {
        self.kind.map_or("", AttentionKind::as_str)
    }

    pub(crate) fn to_sentence(&self) -> String {
        format!("{} {} (`{}`)", self.word(), self.text, self.command).trim_start().to_owned()
    }

    fn in_team(self, name: &Label) -> Self {
        Self { command: with_team_option(&self.command, name), ..self }
    }
}

impl StatusCommandData {
    pub(crate) fn render_brief(&self, screen: &OutputSettings) -> String {
        let problems = self.problems(screen).render(screen);
        let others = self.lines_of_other_teams(screen, OTHER_TEAM_LINES);
        let mut lines = self.attention_lines(NEED_LINES);
        let name = self.teams.own_name.as_ref();
        if self.teams.is_elsewhere
            && let Some(name) = name
        {
            lines = lines.into_iter().map(|line| line.in_team(name)).collect();
        }
        let render_section = |name: Option<&Label>, lines: &[NeedLine]| {
            let heading =
                name.map_or("Needs you".to_owned(), |name| format!("Needs you in {name}"));
            screen.paint(TextStyle::Strong, &heading) + "\n" + &render_needs(screen, lines)
        };
        let mut attention_text = match &lines[..] {
            [] if problems.is_empty() && others.is_empty() => "Nothing needs you.\n".to_owned(),
            [] => String::new(),
            lines => render_section(name, lines),
        };
        attention_text.extend(others.iter().map(|(name, lines)| render_section(Some(name), lines)));

        let mut parts =
            vec![problems + &attention_text + &self.render_exchanges(screen, EXCHANGE_LINES)];
        if !self.workers.is_empty() {
            parts.push(render::workers::table(screen, &self.workers));
        }
        if !self.shares.is_empty() {
            let mut facts = KeyValueList::default();
            for share in &self.shares {
                share.add_to_status(&mut facts);
            }
            parts.push(facts.render(screen));
        }
        parts.push(self.health_line(screen));
        parts.join("\n")
    }

    /// Lists the faults of this device in full, with their remedies.
    fn problems(&self, screen: &OutputSettings) -> KeyValueList {
        let mut facts = self.warning_rows();
        if let Some((text, style)) = self.device_problem() {
            facts.add_styled("Device", text, style);
        }

        if self.has_lost_relay_folder {
            facts.add_styled(
                "Relay",
                "the files of the relay that you host are gone",
                TextStyle::Bad,
            );
            facts.add("Next", "run `messaging doctor`.");
        } else if let Some(next) = relay_remedy(&self.status) {
            facts.add_styled("Relay", self.describe_relay(screen), TextStyle::Warn);
            facts.add("Next", next);
        } else if let Some(delay) = self.status.delay {
            facts.add("Unsent", delay.meaning()).add("Next", crate::mail::waiting::remedy(delay));
        }
        facts
    }

    /// Lists each other team in which something needs the person, with at most `limit` lines.
    pub(crate) fn lines_of_other_teams(
        &self,
        screen: &OutputSettings,
        limit: usize,
    ) -> Vec<(&Label, Vec<NeedLine>)> {
        let problem = |text: &str, command: &str| NeedLine {
            kind: Some(AttentionKind::Alarm),
            text: text.to_owned(),
            command: format!("messaging {command}"),
        };
        let lines_of = |status: &Result<Self, CliError>| match status {
            Ok(status)
                if status
                    .device
                    .as_ref()
                    .is_some_and(|device| device.binding == Binding::Removed) =>
            {
                vec![NeedLine {
                    kind: None,
                    ..problem("this device is no longer in that team", "status")
                }]
            }
            Ok(status) => {
                let has_problem = !status.problems(screen).render(screen).is_empty();
                let problem = has_problem.then(|| problem("a problem with this team", "status"));
                problem.into_iter().chain(status.attention_lines(limit)).collect()
            }
            Err(fault) if fault.is_daemon_unavailable() => {
                vec![problem("its daemon is not running", "daemon start")]
            }
            Err(fault) => vec![problem(&render::safe_line(&fault.message), "doctor")],
        };
        let teams = self.teams.others.iter().map(|(name, status)| {
            (name, lines_of(status).into_iter().map(|line| line.in_team(name)).collect::<Vec<_>>())
        });
        teams.filter(|(_, lines)| !lines.is_empty()).collect()
    }

    fn attention_lines(&self, limit: usize) -> Vec<NeedLine> {
        let is_ready_to_merge = |need: &&AttentionItemSummary| {
            need.kind == AttentionKind::Review && need.worker_step == Some(WorkerNextStep::Merge)
        };
        let (ready, others): (Vec<_>, Vec<_>) =
            self.listed_needs().into_iter().partition(is_ready_to_merge);

        let mut lines: Vec<_> = others
            .into_iter()
            .map(|need| {
                let need = need.clone().for_screen();
                // The table has a worker's report.
                let is_worker =
                    self.workers.iter().any(|row| !row.is_running && row.task.as_str() == need.id);
                let text = if is_worker { need.who.clone() } else { need.summary_line() };
                NeedLine { kind: Some(need.kind), text, command: need.short_command.clone() }
            })
            .collect();
        if let [first, rest @ ..] = &ready[..] {
            let name = if rest.is_empty() { &first.who } else { "NAME" };
            lines.push(NeedLine {
                kind: Some(AttentionKind::Review),
                text: ready.iter().map(|need| need.who.as_str()).collect::<Vec<_>>().join(", "),
                command: format!("messaging diff {name}, then merge or pr"),
            });
        }

        let counts = self.counts.iter().flat_map(|counts| {
            let other_mail = counts.mail.saturating_sub(self.unread_in_needs);
            [(other_mail, "message", "inbox"), (counts.unread, "chat message", "chat")]
        });
        lines.extend(counts.filter(|(count, ..)| *count > 0).map(|(count, noun, verb)| NeedLine {
            kind: Some(AttentionKind::Unread),
            text: count_with_noun(count, noun),
            command: format!("messaging {verb}"),
        }));

        if lines.len() > limit {
            let text = format!("{} more", lines.split_off(limit - 1).len());
            lines.push(NeedLine {
                kind: None,
                text,
                command: "messaging status --verbose".to_owned(),
            });
        }
        lines
    }

    fn health_line(&self, screen: &OutputSettings) -> String {
        let status = &self.status;
        let mut states = vec![match status.relay.state {
            _ if status.is_personal() || status.relay.url.is_none() => {
                ("daemon running", TextStyle::Good)
            }
            RelayState::Connected => ("relay connected", TextStyle::Good),
            RelayState::Connecting => ("relay connecting", TextStyle::Warn),
            RelayState::Offline => ("relay offline", TextStyle::Warn),
        }];
        if self.is_in_directory() && self.health.directory == DirectoryHealth::Unavailable {
            states.push(("directory unreachable", TextStyle::Warn));
        }
        let silent_host = messaging_actions::team_repair::describe_silent_host(status);
        let delays = [silent_host, self.describe_unsent(), self.describe_backlogs()];
        states.extend(delays.iter().flatten().map(|text| (text.as_str(), TextStyle::Warn)));
        if self.has_classical_tls {
            states.push(("classical TLS", TextStyle::Warn));
        }
        if self.approvals.away {
            states.push(("you are away", TextStyle::Warn));
        }

        let mut facts: Vec<_> = status.identity.iter().map(|me| self.device_name(me)).collect();
        if let Some(name) = &self.teams.own_name {
            facts.push(format!("team {name}"));
        } else if let Some(team) = &status.team
            && !status.is_personal()
        {
            let name = team.name.as_str();
            facts.push(if name.to_lowercase().contains("team") {
                name.to_owned()
            } else {
                format!("team {name}")
            });
        }
        let is_worker = |name: &str| self.workers.iter().any(|row| row.name.as_str() == name);
        if let agents @ 1.. = self.states.keys().filter(|name| !is_worker(name)).count() {
            facts.push(count_with_noun(agents as u64, "agent"));
        }

        let facts = render::safe_line(&facts.join(", "));
        let states_width: usize = states.iter().map(|(text, _)| width(text) + 2).sum();
        let columns_left = screen.width.saturating_sub(states_width);
        if columns_left < LEAST_TEXT {
            // The states need rows of their own.
            let words: Vec<_> = states.iter().map(|(text, _)| *text).collect();
            let rows = screen.wrap(&words.join(", "));
            return format!(
                "{}\n{}\n",
                truncate_to_width(&facts, screen.width),
                screen.paint(TextStyle::Warn, &rows)
            );
        }

        let mut parts = vec![truncate_to_width(&facts, columns_left)];
        parts.retain(|facts| !facts.is_empty());
        parts.extend(states.iter().map(|(text, style)| screen.paint(*style, text)));
        parts.join(", ") + "\n"
    }
}

/// Aligns the needs in three columns. Their texts give way to their commands.
fn render_needs(screen: &OutputSettings, lines: &[NeedLine]) -> String {
    const GAPS: usize = 6;
    let kind_width = lines.iter().map(|line| line.word().len()).max().unwrap_or_default();
    let room =
        |line: &NeedLine| screen.width.saturating_sub(kind_width + GAPS + width(&line.command));
    let max_text_width = lines.iter().map(|line| width(&line.text)).max().unwrap_or_default();
    // An alert with a long id gets rows of its own, and so leaves the others their room.
    let aligned = lines.iter().filter(|line| line.kind != Some(AttentionKind::Alert));
    let min_available_width = aligned.map(room).filter(|room| *room >= LEAST_TEXT).min();
    let text_width = min_available_width
        .or(lines.iter().map(room).min())
        .unwrap_or_default()
        .max(LEAST_TEXT)
        .min(max_text_width);

    let render = |line: &NeedLine| {
        let kind = screen.paint(TextStyle::Warn, line.word())
            + &" ".repeat(kind_width - line.word().len());
        // An alert's text has its remedy, and its command only dismisses it. Each command starts a row, to be pasted.
        if line.kind == Some(AttentionKind::Alert) && width(&line.text) > text_width {
            let margin = " ".repeat(kind_width + 4);
            let text = format!(
                "{}\nTo dismiss: {}",
                line.text.replace(" `messaging ", "\n`messaging "),
                line.command
            );
            return format!(
                "  {kind}  {}\n",
                wrap_with_prefix(screen.width, &margin, &margin, &text).join("\n").trim_start()
            );
        }
        if room(line) < text_width {
            let text =
                truncate_to_width(&line.text, screen.width.saturating_sub(kind_width + GAPS));
            let margin = " ".repeat(kind_width + 4);
            let command = wrap_with_prefix(screen.width, &margin, &margin, &line.command);
            return format!("  {kind}  {text}\n{}\n", command.join("\n"));
        }
        let text = truncate_to_width(&line.text, text_width);
        let padding = " ".repeat(text_width.saturating_sub(width(&text)));
        format!("  {kind}  {text}{padding}  {}\n", line.command)
    };
    lines.iter().map(render).collect()
}
