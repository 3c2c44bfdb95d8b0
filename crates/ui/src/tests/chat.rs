//! How chats and their lists read, in the interface and on the page.

use messaging_actions::action::{UserAction, mark_read_action};
use messaging_actions::content::{ContentRequest, ConversationRef, LoadedContent};
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::search::{MORE_HITS, MessageSearchHit, MessageSearchResults};
use messaging_web::page::WebPageState;
use messaging_worker::WorkerHarness;
use serde_json::{Value, json};

use super::ScreenFixture;
use super::sample_data::{self, KEY, NOW, line, of, with};
use crate::backend::TuiBackendUpdate;
use crate::theme;

fn desk() -> Value {
    json!({"device": KEY, "label": "desk"})
}

fn load_chat(rig: &mut ScreenFixture, unread: bool) {
    let question = with(line(30, "May I deploy?", None), json!({"copiedFrom": desk()}));
    let key = "0".repeat(64);
    let late_with_file = json!({
        "late": true, "expiringFiles": [{"index": 0, "at": 1, "expired": true}],
        "files": [{"id": key[..32], "key": key, "sha256": key, "size": 1, "name": "a.txt"}],
    });
    let lines = json!([
        with(question.clone(), late_with_file),
        with(line(21, "No.", Some("refused")), json!({"refused": ["bob"], "quote": question})),
        with(line(22, "Why, @alice?", None), json!({"unread": unread, "mentionsYou": true})),
        with(line(23, "copied from desk", None), json!({"unread": unread, "agent": "cli"})),
    ]);
    let notes = vec!["Older messages deleted: 12".to_owned()];
    let content = LoadedContent::Lines { lines: of(lines), more: false, notes };
    let request = rig.app.content_request().unwrap();
    rig.update(TuiBackendUpdate::Content(request, Ok(content), DisplayNames::default()));
}

#[test]
fn marks_stay_while_the_chat_is_open() {
    let mut rig = ScreenFixture::new(80, 24);
    rig.app.around.harnesses = vec![WorkerHarness::Codex];
    rig.press("3");
    load_chat(&mut rig, true);
    assert_eq!(rig.press("<enter>"), [UserAction::ReadLines(of(json!("dm:bob")), vec![22, 23])]);
    load_chat(&mut rig, false);
    insta::assert_snapshot!("marks", rig.text());
    let mut spans = rig.app.pane.document.lines.iter().flat_map(|line| &line.spans);
    let author = spans.find(|span| span.content == "bob").unwrap();
    assert_eq!(author.style, theme::person_style(&of(json!("bob"))));

    rig.press("hjk");
    assert!(!rig.text().contains("New messages"));
}

#[test]
fn unread_messages_beyond_the_last_page_are_loaded_and_marked_read() {
    let mut overview = sample_data::overview();
    overview.threads[0].unread = 57;
    let mut rig = ScreenFixture::new(80, 24);
    rig.show(overview);
    assert_eq!(rig.press("3<enter>"), [UserAction::ReadRoom(of(json!("dm:bob")), 23)]);
    assert!(matches!(rig.app.content_request(), Some(ContentRequest::Thread { pages: 2, .. })));
}

#[test]
fn a_partly_loaded_chat_marks_only_the_loaded_messages_as_read() {
    let room = json!("dm:bob");
    let lines = of(json!([with(line(22, "Yes.", None), json!({"unread": true}))]));
    let content = LoadedContent::Lines { lines, more: true, notes: Vec::new() };
    let action = mark_read_action(&ConversationRef::Room(of(room.clone())), &content);
    assert_eq!(action, Some(UserAction::ReadLines(of(room), vec![22])));
}

#[test]
fn a_search_marks_a_copy_and_says_that_there_are_more_hits() {
    let hit = MessageSearchHit {
        id: sample_data::id(30),
        thread: ConversationRef::Room(of(json!("dm:bob"))),
        before: of(json!(30)),
        at: NOW,
        text: "May I deploy?".into(),
        copied_from: of(desk()),
    };
    let mut rig = ScreenFixture::new(80, 24);
    rig.update(TuiBackendUpdate::Found(
        "deploy".to_owned(),
        MessageSearchResults { hits: vec![hit], more: true },
    ));
    assert!(rig.text().contains(MORE_HITS));
    assert!(rig.text().contains("│   copied from desk"));
}

#[test]
fn lists_put_chats_first_and_omit_cleaned_workers() {
    let column = |overview: &DeviceOverview, name: &str| {
        let page = json!(WebPageState::of(overview, NOW));
        let rows = page["conversations"][0]["rows"].as_array().unwrap();
        rows.iter().map(|row| row[name].clone()).collect::<Vec<_>>()
    };
    let mut overview = sample_data::busy("ls");
    overview.threads[2].thread = ConversationRef::Mail {
        session: of(json!("cli")),
        person: of(json!("alice")),
        agent: of(json!("labels")),
    };
    let titles = ["bob", "#release", "web ↔ bob/review", "you ↔ labels"];
    assert_eq!(column(&overview, "title"), titles);
    assert_eq!(column(&overview, "note")[0], "bob: It has a task for your api agent, too.");

    overview.waiting.clear();
    assert_eq!(column(&overview, "title"), titles[..3]);
    assert_eq!(overview.listed_conversations(Some(&overview.threads[2].thread)).len(), 4);
    overview.threads[2].unread = 1;
    assert_eq!(column(&overview, "title"), titles);
}

#[test]
fn each_answer_to_a_request_has_a_different_tone_on_the_page() {
    let page = json!(WebPageState::of(&sample_data::overview(), NOW));
    let buttons = page["needs"][0]["buttons"].as_array().unwrap();
    let tones: Vec<_> = buttons.iter().map(|button| &button["tone"]).collect();
    assert_eq!(tones, ["plain", "warn", "good"]);
}
