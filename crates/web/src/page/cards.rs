//! Builds the cards of "Needs you".

use messaging_actions::fresh_answer::FreshAnswer;
use messaging_actions::needs::AttentionItem;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::text::safe_line;
use messaging_actions::{permission, wording};
use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter;
use messaging_core::time::Ms;
use messaging_ipc::latest::{Approval, NoticeKind, Question};
use messaging_ipc::shapes::{NoticeFrom, RequestView};

use super::{
    MarkdownNode, WebAction, WebBadge, WebButton, WebCard, WebColorTone, WebDetailTarget, markdown,
    spelling, work,
};

/// The columns and rows of input that a small phone shows together with the buttons.
const SMALL_SCREEN: (usize, usize) = (28, 12);

pub(super) fn needs_you(overview: &DeviceOverview, paired_at: Ms) -> Vec<WebCard> {
    // A browser is warned of later pairings, but not of its own.
    let is_own_pairing = |need: &AttentionItem<'_>| matches!(need, AttentionItem::Alert(notice) if notice.kind == Some(NoticeKind::BrowserPaired) && notice.at <= paired_at);
    let needs = overview.attention_items().into_iter().filter(|need| !is_own_pairing(need));
    needs.map(|need| card(overview, need)).collect()
}

fn card(overview: &DeviceOverview, need: AttentionItem<'_>) -> WebCard {
    let summary = need.summary(overview);
    let plain_card = |word, tone| WebCard {
        id: summary.id.clone(),
        tag: WebBadge::new(word, tone),
        title: summary.who.clone(),
        ..WebCard::default()
    };
    let computer_only_card = |word, tone| WebCard {
        title: summary.summary_line(),
        facts: vec![("On the computer", summary.command.clone())],
        ..plain_card(word, tone)
    };
    let text = |text: &PeerText| vec![(String::new(), markdown::parse(text.as_untrusted()))];
    let agent_target = |name| {
        overview.directory_entry(name).map(|entry| WebDetailTarget::Agent(entry.address.clone()))
    };

    match need {
        AttentionItem::Alarm(_) => computer_only_card("Alarm", WebColorTone::Bad),
        AttentionItem::Permission(prompt) => approval_card(prompt),
        AttentionItem::Request(asked) => request_card(overview, asked),
        AttentionItem::Tau(_) => computer_only_card("Tau contact", WebColorTone::Warn),
        AttentionItem::Question(item) => WebCard {
            title: spelling::format_peer(overview, &item.from),
            at: Some(item.at),
            texts: text(&item.preview),
            open: item.from.address.clone().map(WebDetailTarget::Agent),
            ..plain_card("Question", WebColorTone::Warn)
        },
        AttentionItem::Stopped(agent, words) => WebCard {
            at: Some(words.at),
            texts: text(&words.text),
            open: agent_target(&agent.agent),
            ..if words.has_failed {
                plain_card("Failed", WebColorTone::Bad)
            } else {
                plain_card("Waiting", WebColorTone::Warn)
            }
        },
        AttentionItem::Blocked(agent) => WebCard {
            texts: agent
                .status
                .as_ref()
                .and_then(|status| status.note.as_ref())
                .map(text)
                .unwrap_or_default(),
            open: agent_target(&agent.agent),
            ..plain_card("Blocked", WebColorTone::Warn)
        },
        AttentionItem::Input(task) => {
            let (from, to) = spelling::task_addresses(overview, task);
            WebCard {
                title: format!("{to} asks {from}"),
                at: Some(task.updated_at),
                facts: vec![("Task", task.title.one_line(120))],
                open: Some(WebDetailTarget::Task(task.id)),
                ..plain_card("Needs input", WebColorTone::Warn)
            }
        }
        AttentionItem::Unseen(item) => WebCard {
            title: format!("{} → {}", spelling::format_peer(overview, &item.from), item.to),
            at: Some(item.at),
            facts: vec![("Next", "Write to your agent, which then sees it.".to_owned())],
            texts: text(&item.preview),
            open: agent_target(&item.to),
            ..plain_card("Not seen", WebColorTone::Warn)
        },
        AttentionItem::Stuck(_) => computer_only_card("Not sent", WebColorTone::Warn),
        AttentionItem::Review(waiting) => work::summary_card(waiting),
        AttentionItem::Alert(_) => computer_only_card("Alert", WebColorTone::Warn),
    }
}

fn approval_card(approval: &Approval) -> WebCard {
    let id = approval.id;
    let deny = WebButton::new("Deny", WebAction::Deny(id), WebColorTone::Plain);
    let deny_button = WebButton { input: Some("Reason, for the agent (optional)"), ..deny }
        .with_confirmation(format!("Deny the call of {}?", approval.asker()));

    let fields = permission::input_fields(approval);
    let rows: usize =
        fields.iter().map(|field| 2 + field.text.wrap_rows(SMALL_SCREEN.0).len()).sum();
    let confirmation_text = (rows > SMALL_SCREEN.1).then(|| permission::input_reminder(approval));
    let always_confirmation = confirmation_text
        .iter()
        .fold(permission::always_question(approval), |all, reminder| all + "\n" + reminder);
    let always_button = WebButton::new("Always", WebAction::Always(id), WebColorTone::Plain)
        .with_confirmation(always_confirmation);
    let allow = WebButton {
        confirm: confirmation_text,
        ..WebButton::new("Allow", WebAction::Allow(id), WebColorTone::Good)
    };

    let mut buttons: Vec<_> = approval.can_deny.then_some(deny_button).into_iter().collect();
    if approval.can_always {
        buttons.push(always_button);
    }
    match &approval.questions()[..] {
        _ if !approval.can_allow => {}
        [] => buttons.push(allow),
        questions => buttons.extend(answer_buttons(id, questions)),
    }

    // Another device's home folder is not known.
    let shorten = |(label, text): (&'static str, String)| match label {
        "Folder" if approval.label.is_none() && !text.contains(' ') => {
            (label, spelling::abbreviate_home_paths(&text))
        }
        _ => (label, text),
    };
    WebCard {
        id: id.to_string(),
        tag: WebBadge::new("Permission", WebColorTone::Warn),
        title: approval.asker(),
        at: Some(approval.since),
        deadline: permission::deadline(approval),
        facts: permission::prompt_context_rows(approval).into_iter().map(shorten).collect(),
        warnings: permission::caveats(approval).map(str::to_owned).collect(),
        texts: fields
            .into_iter()
            .map(|field| (field.label, MarkdownNode::Text(field.text.unwrapped_text())))
            .collect(),
        code: true,
        buttons,
        ..WebCard::default()
    }
}

/// Returns a button for each option of a single question, and one for any other answer.
fn answer_buttons(id: Ulid, questions: &[Question]) -> Vec<WebButton> {
    const NUMBERS: [&str; 4] = ["1", "2", "3", "4"];
    let option_count = match questions {
        [one] if !one.multi_select => one.options.len(),
        _ => 0,
    };
    let option_button = |number: &'static str| {
        WebButton::new(number, WebAction::Choose(id, number.to_owned()), WebColorTone::Good)
    };
    let typed = WebButton::new("Answer", WebAction::Answer(id), WebColorTone::Good)
        .with_confirmation(permission::HOW_TO_ANSWER);
    let text_answer_button = WebButton { input: Some("Your answer"), ..typed };
    NUMBERS.into_iter().take(option_count).map(option_button).chain([text_answer_button]).collect()
}

fn request_card(overview: &DeviceOverview, request: &RequestView) -> WebCard {
    let id = request.id();
    let decline = WebButton::new("Decline", WebAction::Decline(id), WebColorTone::Plain)
        .with_confirmation("Decline this request?");
    let mut card = WebCard { id: id.to_string(), buttons: vec![decline], ..WebCard::default() };

    let mut flags = &[][..];
    let kind = match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            card.title = spelling::format_address(overview, &held.address);
            card.at = Some(held.held_at);
            card.facts.push(("For", overview.own_session_name(&held.to)));
            if let Some(chain) = held.chain.as_ref().filter(|chain| chain.depth > 1) {
                let names: Vec<_> = chain
                    .addresses
                    .iter()
                    .map(|address| spelling::format_address(overview, address))
                    .collect();
                card.facts.push(("Chain", names.join(" → ")));
            }
            card.facts.extend(
                messaging_actions::wording::request_reason(held)
                    .map(|reason| (held.reason_label(), safe_line(reason.as_untrusted()))),
            );
            flags = &held.flags;
            // Only a request that is shown whole can be approved.
            let full_text = overview.request_texts.get(&id);
            card.texts
                .push((String::new(), full_text.unwrap_or(&held.preview).as_untrusted().into()));
            if full_text.is_some() {
                if let Ok(fresh) = FreshAnswer::of(request, &overview.sessions)
                    && let Some(provider) = overview.fresh_providers.get(&id)
                {
                    let button = WebButton::new(
                        "Fresh answer",
                        WebAction::Fresh(id, fresh.confirmation(provider)),
                        WebColorTone::Good,
                    );
                    card.buttons.push(button.with_confirmation(fresh.confirmation(provider)));
                }
                card.buttons.extend((!held.is_stopped()).then(|| {
                    WebButton::new("Let it answer", WebAction::Once(id), WebColorTone::Good)
                }));
                card.buttons.push(
                    WebButton::new("Let it do this", WebAction::Act(id), WebColorTone::Warn)
                        .with_confirmation(wording::ACT),
                );
            }
            if matches!(request, RequestView::Task(_)) { "Task request" } else { "Message request" }
        }
        RequestView::Contact { name, email, org, text, flags: found, at, .. } => {
            card.title = NoticeFrom { name: name.clone(), email: email.clone(), org: org.clone() }
                .verified();
            card.at = Some(*at);
            card.facts.push(("To accept", "messaging request list, on the computer".to_owned()));
            card.texts.push((String::new(), text.as_untrusted().into()));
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

    if !flags.is_empty() {
        card.warnings.push(format!("Flags: {}", prefilter::names(flags)));
    }
    WebCard { tag: WebBadge::new(kind, WebColorTone::Warn), ..card }
}
