//! Builds the cards of "Needs you".

use messaging_actions::content::ConversationRef;
use messaging_actions::detail::ItemDetail;
use messaging_actions::needs::{AttentionItem, AttentionKind, ExchangePlace};
use messaging_actions::overview::DeviceOverview;
use messaging_actions::permission;
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Approval, NoticeKind};

use super::{
    WebAction, WebBadge, WebButton, WebCard, WebColorTone, WebDetailTarget, item, markdown,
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
    let summary = need.summary(overview).for_screen();
    let plain_card = |word, tone| WebCard {
        id: summary.id.clone(),
        tag: WebBadge::new(word, tone),
        title: summary.who.clone(),
        ..WebCard::default()
    };
    let computer_only_card = |word, tone| WebCard {
        title: summary.summary_line(),
        facts: vec![("Run on your computer", summary.command.clone())],
        ..plain_card(word, tone)
    };
    let text = |text: &PeerText| vec![(String::new(), markdown::parse(text.as_untrusted()))];
    let agent_target = |name: &_| {
        overview.directory_entry(name).map(|entry| WebDetailTarget::Agent(entry.address.clone()))
    };

    match need {
        AttentionItem::Alarm(_) => computer_only_card("Alarm", WebColorTone::Bad),
        AttentionItem::Permission(prompt) => approval_card(prompt),
        AttentionItem::Exchange(need) => {
            let word = match summary.kind {
                AttentionKind::Question => "Question",
                AttentionKind::Handoff => "Handoff",
                AttentionKind::Input => "Needs input",
                AttentionKind::Result => "Result",
                AttentionKind::Answer => "Answer",
                AttentionKind::Denied => "Denied",
                AttentionKind::Unsent => "Not delivered",
                _ => "Not seen",
            };
            // A summary may have a person's words, which are never formatted.
            let card = WebCard {
                texts: vec![(String::new(), summary.text.as_str().into())],
                ..plain_card(word, WebColorTone::Warn)
            };
            match need.place {
                ExchangePlace::Request(request) => {
                    let mut drawn = item::draw(overview.describe_request(request)).0;
                    drawn.buttons.splice(..0, super::held_file::buttons(overview, request.id()));
                    WebCard { id: card.id, ..drawn }
                }
                ExchangePlace::Question(id) => match overview.describe_question(id) {
                    Some(detail) => WebCard { id: card.id, ..item::draw(detail).0 },
                    None => card,
                },
                ExchangePlace::Task(id) | ExchangePlace::EndedTask(id) => {
                    WebCard { open: Some(WebDetailTarget::Task(id)), ..card }
                }
                ExchangePlace::Conversation(_, address) => {
                    WebCard { open: address.map(WebDetailTarget::Agent), ..card }
                }
                ExchangePlace::Agent(ConversationRef::Mail { session, person, agent }, _)
                    if matches!(summary.kind, AttentionKind::Answer | AttentionKind::Denied) =>
                {
                    WebCard { open: Some(WebDetailTarget::Mail(session, person, agent)), ..card }
                }
                ExchangePlace::Agent(_, name) => WebCard {
                    facts: vec![("Next", "Write to your agent, which then sees it.".to_owned())],
                    open: agent_target(&name),
                    ..card
                },
                ExchangePlace::Undelivered(id) => {
                    let dismiss = WebAction::DismissOutcomes(vec![id]);
                    WebCard {
                        buttons: vec![WebButton::new("Dismiss", dismiss, WebColorTone::Plain)],
                        ..card
                    }
                }
            }
        }
        AttentionItem::Device(_) => computer_only_card("New device", WebColorTone::Warn),
        AttentionItem::Tau(_) => computer_only_card("Tau contact", WebColorTone::Warn),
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
        AttentionItem::Stuck(_) => computer_only_card("Not sent", WebColorTone::Warn),
        AttentionItem::Review(waiting) => work::summary_card(waiting),
        // Only the computer dismisses one, because it may warn of this very browser.
        AttentionItem::Alert(_) => WebCard {
            facts: vec![("To dismiss it", "See messaging status on your computer.".to_owned())],
            ..computer_only_card("Alert", WebColorTone::Warn)
        },
    }
}

/// Draws a prompt, and fits it to a small screen.
fn approval_card(approval: &Approval) -> WebCard {
    let (mut card, _) = item::draw(ItemDetail::of_prompt(approval));
    card.id = approval.id.to_string();

    let fields = permission::input_fields(approval);
    let rows: usize =
        fields.iter().map(|field| 2 + field.text.wrap_rows(SMALL_SCREEN.0).len()).sum();
    for button in &mut card.buttons {
        if rows > SMALL_SCREEN.1
            && matches!(button.action, WebAction::Allow(_) | WebAction::Always(_))
        {
            let question = button.confirm.take().map(|question| question + "\n");
            button.confirm =
                Some(question.unwrap_or_default() + &permission::input_reminder(approval));
        }
    }

    // Each option of a single question gets a button.
    if let [question] = &approval.questions()[..]
        && approval.can_allow
        && !question.multi_select
    {
        let typed_answer = card.buttons.pop();
        let options = ["1", "2", "3", "4"].into_iter().take(question.options.len()).map(|number| {
            WebButton::new(
                number,
                WebAction::Choose(approval.id, number.to_owned()),
                WebColorTone::Good,
            )
        });
        card.buttons.extend(options.chain(typed_answer));
    }

    // Another device's home folder is not known.
    for (label, text) in &mut card.facts {
        if *label == "Folder" && approval.label.is_none() && !text.contains(' ') {
            *text = spelling::abbreviate_home_paths(text);
        }
    }
    card
}
