//! Builds the cards of "Needs you".

use messaging_core::prefilter;
use messaging_core::time::Ms;
use messaging_ipc::latest::{Approval, Notice, NoticeKind};
use messaging_ipc::shapes::{NoticeFrom, RequestView};

use super::{Action, Button, Card, Open, Tag, Tone};
use crate::actions::parties;
use crate::overview::Overview;
use crate::permission;
use crate::text::line;

/// The columns and rows of input that a small phone shows together with the buttons.
const SMALL_SCREEN: (usize, usize) = (28, 12);

pub(super) fn needs_you(overview: &Overview, paired_at: Ms) -> Vec<Card> {
    let notice = |id: &str, tag, text: &str, hint: &str| Card {
        id: id.to_owned(),
        tag,
        title: line(text),
        facts: vec![("On the computer", hint.to_owned())],
        ..Card::default()
    };
    let mut cards = Vec::new();
    for text in &overview.alarms {
        cards.push(notice(text, Tag::new("Alarm", Tone::Bad), text, "messaging doctor"));
    }
    cards.extend(overview.approvals.approvals.iter().map(approval));
    cards.extend(overview.requests.iter().map(|it| request(overview, it)));
    cards.extend(overview.questions().into_iter().map(|(_, item)| Card {
        id: item.id.to_string(),
        tag: Tag::new("Question", Tone::Warn),
        title: overview.names.peer(&item.from),
        at: Some(item.at),
        texts: vec![(String::new(), item.preview.as_untrusted().to_owned())],
        open: item.from.address.clone().map(Open::Agent),
        ..Card::default()
    }));
    cards.extend(overview.blocked().map(|agent| {
        let note = agent.status.as_ref().and_then(|status| status.note.as_ref());
        Card {
            id: agent.agent.to_string(),
            tag: Tag::new("Blocked", Tone::Warn),
            title: agent.agent.to_string(),
            texts: Vec::from_iter(note.map(|note| (String::new(), note.as_untrusted().to_owned()))),
            open: overview.entry(&agent.agent).map(|entry| Open::Agent(entry.address.clone())),
            ..Card::default()
        }
    }));
    cards.extend(overview.asking().map(|task| {
        let (from, to) = parties(overview, task);
        Card {
            id: task.id.to_string(),
            tag: Tag::new("Needs input", Tone::Warn),
            title: format!("{to} asks {from}"),
            at: Some(task.updated_at),
            facts: vec![("Task", task.title.one_line(120))],
            open: Some(Open::Task(task.id)),
            ..Card::default()
        }
    }));
    // A browser is warned of later pairings, but not of its own.
    let is_news =
        |alert: &&Notice| alert.kind != Some(NoticeKind::BrowserPaired) || alert.at > paired_at;
    for alert in overview.alerts.iter().filter(is_news) {
        let text = alert.line.as_deref().unwrap_or_default();
        cards.push(notice(&alert.id, Tag::new("Alert", Tone::Warn), text, "messaging notices"));
    }
    cards
}

fn approval(approval: &Approval) -> Card {
    let id = approval.id;
    let deny = Button::new("Deny", Action::Deny(id), Tone::Plain);
    let deny = Button { input: Some("Reason, for the agent (optional)"), ..deny }
        .asking(format!("Deny the call of {}?", approval.asker()));

    let fields = permission::fields(approval);
    let rows: usize = fields.iter().map(|it| 2 + it.text.rows(SMALL_SCREEN.0).len()).sum();
    let confirm = (rows > SMALL_SCREEN.1).then(|| permission::reminder(approval));
    let allow = Button { confirm, ..Button::new("Allow", Action::Allow(id), Tone::Good) };

    let buttons = [approval.can_deny.then_some(deny), approval.can_allow.then_some(allow)];
    Card {
        id: id.to_string(),
        tag: Tag::new("Permission", Tone::Warn),
        title: approval.asker(),
        at: Some(approval.since),
        facts: permission::facts(approval),
        warnings: permission::caveats(approval).map(str::to_owned).collect(),
        texts: fields.into_iter().map(|field| (field.label, field.text.unwrapped())).collect(),
        code: true,
        buttons: buttons.into_iter().flatten().collect(),
        ..Card::default()
    }
}

fn request(overview: &Overview, request: &RequestView) -> Card {
    let id = request.id();
    let decline =
        Button::new("Decline", Action::Decline(id), Tone::Plain).asking("Decline this request?");
    let mut card = Card { id: id.to_string(), buttons: vec![decline], ..Card::default() };
    let mut flags = &[][..];
    let kind = match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            card.title = overview.names.address(&held.address);
            card.at = Some(held.held_at);
            card.facts.push(("For", overview.own_name(&held.to)));
            if let Some(chain) = held.chain.as_ref().filter(|chain| chain.depth > 1) {
                let names =
                    Vec::from_iter(chain.addresses.iter().map(|it| overview.names.address(it)));
                card.facts.push(("Chain", names.join(" → ")));
            }
            card.facts
                .extend(held.reason.as_ref().map(|reason| ("Judge", line(reason.as_untrusted()))));
            flags = &held.flags;
            // Only a request that is shown whole can be approved.
            let whole = overview.request_texts.get(&id);
            card.texts
                .push((String::new(), whole.unwrap_or(&held.preview).as_untrusted().to_owned()));
            card.buttons
                .extend(whole.map(|_| Button::new("Approve once", Action::Once(id), Tone::Good)));
            if matches!(request, RequestView::Task(_)) { "Task request" } else { "Message request" }
        }
        RequestView::Contact { name, email, org, text, flags: found, at, .. } => {
            card.title = NoticeFrom { name: name.clone(), email: email.clone(), org: org.clone() }
                .verified();
            card.at = Some(*at);
            card.facts.push(("To accept", "messaging request list, on the computer".to_owned()));
            card.texts.push((String::new(), text.as_untrusted().to_owned()));
            flags = found;
            "Contact request"
        }
        RequestView::Suggestion { agent, email, at, .. } => {
            card.title = format!("{agent} suggests a contact");
            card.at = Some(*at);
            card.facts.push(("Contact", email.one_line(254)));
            "Suggestion"
        }
    };
    card.warnings
        .extend((!flags.is_empty()).then(|| format!("Flags: {}", prefilter::names(flags))));
    Card { tag: Tag::new(kind, Tone::Warn), ..card }
}
