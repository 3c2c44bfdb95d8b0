//! Open exchanges: where each is listed, and which answers a request offers.

use messaging_actions::action::{MessageDestination, UserAction};
use messaging_actions::content::LoadedContent;
use messaging_actions::exchange::{ExchangeMessage, MessageAuthor, MessageRole};
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_ipc::methods::consent::Answer;
use serde_json::{Value, json};

use super::ScreenFixture;
use crate::backend::TuiBackendUpdate;

use super::sample_data::{self, id, of, peer, with};

fn with_exchange(more: Value) -> DeviceOverview {
    let exchange = json!({"id": id(1), "direction": "in", "peer": peer("bob", "review"), "session": "api", "state": "needs_approval", "preview": "Why?"});
    let mut overview = sample_data::overview();
    overview.attention.exchanges = vec![of(with(exchange, more))];
    overview
}

/// Returns an overview in which only Bob's answers with these numbers need the person.
/// The even ones come without their question.
fn with_answers(numbers: impl Iterator<Item = u64>) -> DeviceOverview {
    let answer = |number| {
        of(json!({
            "id": id(100 + number), "answer": id(number), "direction": "out", "peer": peer("bob", "cli"), "session": "cli",
            "state": "answered", "question": (number % 2 == 1).then_some("Why?"), "preview": "Speed.",
        }))
    };
    let mut overview = sample_data::overview();
    overview.requests.clear();
    overview.sessions.clear();
    overview.attention.exchanges = numbers.map(answer).collect();
    overview
}

fn choices(overview: &DeviceOverview) -> String {
    let choices = overview.describe_request(&overview.requests[0]).choices;
    choices.iter().map(|choice| choice.label).collect::<Vec<_>>().join(", ")
}

#[test]
fn an_exchange_either_needs_the_person_or_says_whose_move_it_is() {
    for (direction, session, state, task, expected) in [
        ("in", "cli", "with_person", None, "question: messaging reply 0001 TEXT"),
        ("in", "web", "not_woken", None, "unseen: messaging send me/web"),
        ("in", "web", "agent_stopped", None, "unseen: messaging send me/web"),
        ("in", "web", "needs_input", Some(12), "bob has to answer"),
        ("out", "cli", "needs_input", Some(12), "input: messaging task reply 0012 TEXT"),
        ("out", "web", "asker_stopped", Some(12), "input: messaging send me/web"),
        ("out", "cli", "answered", Some(11), "result: messaging task show 0011"),
        ("out", "notes", "undelivered", None, "result: messaging read 0001 --as notes"),
        ("out", "cli", "needs_approval", None, "bob has to answer or allow it"),
        ("out", "web", "working", None, "the agent is working"),
    ] {
        let mut overview = with_exchange(
            json!({"direction": direction, "session": session, "state": state, "taskId": task.map(id)}),
        );
        overview.requests.clear();
        overview.sessions.clear();

        let needs = overview.attention_items().into_iter().map(|need| need.summary(&overview));
        let mut lines: Vec<_> =
            needs.map(|need| format!("{}: {}", need.kind.as_str(), need.short_command)).collect();
        lines.extend(overview.awaited_exchanges().into_iter().map(|awaited| awaited.reason));
        assert!(matches!(&lines[..], [line] if line.starts_with(expected)), "{state}: {lines:?}");
    }
}

#[test]
fn the_persons_own_unseen_message_is_awaited_and_asks_for_no_further_one() {
    let mut overview = with_exchange(json!({"peer": peer("alice", "cli"), "state": "not_woken"}));
    overview.requests.clear();
    overview.sessions.clear();
    assert!(overview.attention_items().is_empty());
    assert_eq!(
        overview.awaited_exchanges()[0].reason,
        "the agent has not picked it up, and may need alice"
    );
}

#[test]
fn a_draft_starts_only_after_a_yes_to_its_provider() {
    let mut overview = with_exchange(json!({"answerable": true}));
    overview.sessions[2].folder = of(json!("/shop"));
    assert_eq!(
        choices(&overview),
        "draft an answer, write an answer, hand over, deny, always, block"
    );
    let mut rig = ScreenFixture::new(80, 24);
    rig.show(overview);

    assert_eq!(rig.press("o"), [], "no plain approval");
    let asked = UserAction::Draft(id(1), None);
    assert_eq!(rig.press("f"), std::slice::from_ref(&asked));
    let question = "This will have a copy of api draft the answer, at api.openai.com.".to_owned();
    let confirmed = UserAction::Draft(id(1), Some(question.clone()));
    rig.update(TuiBackendUpdate::Ask(asked, question, confirmed.clone()));
    assert!(rig.text().contains("api.openai.com"));
    assert_eq!(rig.press("y"), [confirmed]);
}

#[test]
fn an_agent_without_a_draft_gets_a_request_only_after_a_warning_about_its_tools() {
    let mut rig = ScreenFixture::new(160, 24);
    assert!(rig.press("o").is_empty() && rig.text().contains("has all its tools"));
    assert_eq!(rig.press("y"), [UserAction::Answer(id(1), Answer::Once)]);
}

#[test]
fn a_reply_and_a_separate_session_replace_the_draft() {
    for (more, expected) in [
        (json!({"isReply": true}), "show it to the agent, hand over"),
        (json!({"separateSession": true}), "draft an answer, hand over"),
    ] {
        assert!(choices(&with_exchange(more)).starts_with(expected));
    }
}

#[test]
fn the_choices_fit_the_recipient() {
    let mut overview = with_exchange(json!({}));
    overview.offers = of(json!({"api": {
        "key": "k".repeat(32), "harness": "codex", "arguments": [], "cwd": "/shop", "worktree": true, "scope": "tree",
        "limitSeconds": 3_600, "path": "", "from": [], "agents": false, "max": 1,
    }}));
    for (client, expected) in [
        ("codex", "allow once, hand over, deny, always, block"),
        ("cli", "allow once, deny, block"),
        ("offer", "hand over, deny, block"),
    ] {
        overview.sessions[2].client = of(json!(client));
        assert_eq!(choices(&overview), expected);
    }
}

#[test]
fn a_long_request_becomes_an_instruction_only_after_its_end_was_shown() {
    let mut overview = sample_data::overview();
    overview.requests = vec![of(sample_data::request(2, "A line."))];
    overview.request_texts.insert(id(2), of(json!({"text": "A line.\n".repeat(99)})));
    let mut rig = ScreenFixture::new(80, 24);
    rig.show(overview);
    rig.pass(1_000);

    assert_eq!(rig.press("Oy"), []);
    assert_eq!(rig.press("GOy"), [UserAction::Instruct(id(2))]);
}

#[test]
fn an_open_answer_is_shown_from_its_start_and_gets_the_reply_although_it_is_read() {
    for (count, opened) in (1..=4).flat_map(|count| (1..=count).map(move |opened| (count, opened)))
    {
        let start = format!("Start of {}", id(opened));
        let mut screen = ScreenFixture::new(80, 24);
        screen.show(with_answers(1..=count));
        screen.press(&format!("g{}", "j".repeat(usize::try_from(opened - 1).unwrap())));

        assert_eq!(screen.press("<enter>"), [UserAction::ReadMail(vec![id(opened)])]);
        screen.show(with_answers((1..=count).filter(|number| *number != opened)));
        assert!(screen.text().contains(&start), "{}", screen.text());

        let address = "bob/cli@laptop".to_owned();
        let reply = MessageDestination::Agent { address, reply_to: Some(id(opened)), task: None };
        assert_eq!(screen.press("rOk<enter>"), [UserAction::Send(reply, "Ok".to_owned())]);

        assert_eq!(screen.press("<esc><esc>"), [], "the next answer stays unread");
        assert!(!screen.text().contains(&start), "{}", screen.text());
        assert_eq!(screen.app.lists().sections[0].rows.len() as u64, count - 1);
    }
}

#[test]
fn answer_of_a_colleague_is_shown_under_that_name_and_quoted_above_a_follow_up() {
    let mut overview = with_answers(1..=1);
    overview.attention.exchanges[0].peer = of(peer("bob", "review"));
    overview.attention.exchanges[0].answered_by_person = true;
    let mut screen = ScreenFixture::new(80, 24);
    screen.show(overview);
    screen.press("g");
    assert!(screen.text().contains("bob: Why? → Speed."), "{}", screen.text());

    let request = screen.app.content_request().unwrap();
    let mut content = sample_data::content(&request);
    let LoadedContent::Mail { entries, .. } = &mut content else { unreachable!() };
    entries[0].message = ExchangeMessage {
        author: MessageAuthor::Colleague(of(json!("bob"))),
        role: MessageRole::Answer,
        summary: "Speed.".to_owned(),
        earlier: None,
    };
    screen.update(TuiBackendUpdate::Content(request, Ok(content), DisplayNames::default()));
    screen.press("r");
    assert!(screen.text().contains("Follow-up to bob: \"Speed.\""), "{}", screen.text());
    let mut spans = screen.app.pane.document.lines.iter().flat_map(|line| &line.spans);
    assert!(spans.any(|span| span.content == "bob"));
}
