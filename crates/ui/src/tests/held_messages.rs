//! Held messages: what the person sees, and when a key sends one.

use messaging_actions::action::{AttachmentSource, MessageDestination, UserAction};
use serde_json::{Value, json};

use super::ScreenFixture;
use super::sample_data::{self, id, of, peer, with};

fn show_held(hold: Value, content: Value) -> ScreenFixture {
    let hold = with(json!({"cause": "unseen", "outgoingTo": "bob/review"}), hold);
    let request = with(sample_data::request(2, "9443"), json!({"kind": "message", "hold": hold}));
    let mut overview = sample_data::overview();
    overview.requests = vec![of(with(request, peer("alice", "api")))];
    let content = with(json!({"text": "It is 9443.", "editable": "It is 9443."}), content);
    overview.request_texts.insert(id(2), of(content));

    let mut screen = ScreenFixture::new(80, 24);
    screen.show(overview);
    screen.pass(1_000);
    screen
}

#[test]
fn held_message_shows_its_recipient_question_and_text() {
    let mut screen = show_held(json!({}), json!({"question": "Which port?"}));
    screen.press("<enter>");
    let text = screen.text();
    for shown in ["bob/review", "Which port?", "It is 9443."] {
        assert!(text.contains(shown), "{text}");
    }
    assert!(!text.contains("--send open"));

    assert_eq!(screen.press("oy"), [UserAction::SendHeld(id(2))]);
    assert_eq!(screen.press("dy"), [UserAction::DiscardHeld(id(2))]);
    let edit = UserAction::Send(MessageDestination::Held(id(2)), "It is 9443. Bye".to_owned());
    assert_eq!(screen.press("e Bye<enter>"), [edit]);
}

#[test]
fn only_a_headless_message_suggests_a_lasting_yes() {
    let mut screen = show_held(json!({"headless": true}), json!({}));
    screen.press("<enter>");
    let text = screen.text().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("grant set bob"), "{text}");
}

#[test]
fn long_held_message_is_sent_or_edited_only_after_its_end_was_shown() {
    let mut screen = show_held(json!({}), json!({"text": "A line.\n".repeat(99)}));
    assert_eq!(screen.press("oye<enter>"), []);
    assert_eq!(screen.press("Goy"), [UserAction::SendHeld(id(2))]);
}

#[test]
fn files_of_a_held_message_can_be_saved() {
    let mut screen = show_held(json!({}), json!({"files": [{"url": "https://example.org/a"}]}));
    let save = UserAction::Save(AttachmentSource::Held(id(2)), format!("messaging-{}", id(2)));
    assert_eq!(screen.press("s<enter>"), [save]);
}

#[test]
fn abandoned_edit_and_original_are_told_apart() {
    let mut screen = show_held(json!({}), json!({"files": [{"url": "https://example.org/a"}]}));
    screen.press("<enter>e");
    assert!(screen.text().contains("without the file"), "{}", screen.text());
    screen.press("<esc>o");
    assert!(!screen.text().contains("without your edit"), "{}", screen.text());

    screen.press("ne No.<esc>o");
    assert!(screen.text().contains("the original, without your edit"), "{}", screen.text());
    screen.press("ne");
    assert!(screen.text().contains("Your earlier edit"), "{}", screen.text());
}

#[test]
fn edit_that_is_longer_than_its_box_is_confirmed_and_not_lost() {
    let text = format!("hunter2{}", "\nA line.".repeat(9));
    let mut screen = show_held(json!({}), json!({"editable": text}));
    assert_eq!(screen.press("<enter>e!<enter>"), []);
    assert!(screen.text().contains("hunter2"), "{}", screen.text());
    let edit = UserAction::Send(MessageDestination::Held(id(2)), text + "!");
    assert_eq!(screen.press("ne<enter>y"), [edit]);
}
