//! What keys do, and what updates and peers' text must not do.

use messaging_actions::action::{MessageDestination, UserAction};
use messaging_actions::content::{ContentRequest, LoadedContent};
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::text::width;
use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::scalars::Room;
use ratatui::crossterm::event::{Event, KeyModifiers, MouseEvent, MouseEventKind};
use serde_json::json;

use super::sample_data::{self, id, of};
use super::{ScreenFixture, keys};
use crate::backend::TuiBackendUpdate;

fn with_requests(numbers: &[u64]) -> DeviceOverview {
    let requests = numbers.iter().map(|number| of(sample_data::request(*number, "text"))).collect();
    let request_texts = numbers
        .iter()
        .map(|number| (id(*number), sample_data::of(serde_json::json!({"text": "text"}))))
        .collect();
    DeviceOverview { requests, request_texts, ..sample_data::overview() }
}

fn bob() -> Room {
    of(json!("dm:bob"))
}

fn load_lines(rig: &mut ScreenFixture, lines: impl Iterator<Item = serde_json::Value>) {
    let content =
        LoadedContent::Lines { lines: lines.map(of).collect(), more: true, notes: Vec::new() };
    rig.update(TuiBackendUpdate::Content(
        rig.app.content_request().unwrap(),
        Ok(content),
        DisplayNames::default(),
    ));
}

fn preview(answer: Answer, sentence: &str) -> TuiBackendUpdate {
    TuiBackendUpdate::Ask(
        UserAction::Preview(id(1), answer),
        sentence.to_owned(),
        UserAction::Answer(id(1), answer),
    )
}

#[test]
fn each_answer_needs_its_sentence_on_the_screen_first() {
    for (key, answer) in [("a", Answer::Always), ("d", Answer::Decline), ("b", Answer::Block)] {
        let mut rig = ScreenFixture::new(80, 24);
        assert_eq!(rig.press(&format!("{key}yy")), [UserAction::Preview(id(1), answer)]);
        rig.app.update(preview(answer, "The sentence."), rig.now);
        rig.app.on_event(&keys("y")[0], rig.now);
        assert_eq!(rig.app.take_acts(), [], "it has not been drawn");
        assert!(rig.text().contains("The sentence."));
        assert_eq!(rig.press("<enter>yy"), [UserAction::Answer(id(1), answer)]);
    }
}

#[test]
fn an_arriving_request_never_takes_a_key() {
    // A new request arrives above the selected one, which stays selected.
    let mut rig = ScreenFixture::new(80, 24);
    rig.show(with_requests(&[2, 1]));
    assert_eq!(rig.press("d"), [UserAction::Preview(id(1), Answer::Decline)]);
    // A new request replaces the one that is being confirmed.
    rig.update(preview(Answer::Decline, "Deny it."));
    rig.show(with_requests(&[2]));
    assert_eq!(rig.press("y"), []);
    // A new request becomes selected by itself, because the selected request disappeared or the
    // list was empty.
    let mut calm = DeviceOverview { sessions: Vec::new(), tasks: Vec::new(), ..with_requests(&[]) };
    calm.attention.exchanges.clear();
    for before in [with_requests(&[1]), calm] {
        let mut rig = ScreenFixture::new(80, 24);
        rig.show(before);
        rig.pass(1_000);
        rig.show(with_requests(&[2]));
        rig.pass(499);
        assert_eq!(rig.press("dkay"), []);
        assert!(rig.press("d").is_empty() && rig.text().contains("has just changed"));
        rig.pass(1);
        assert_eq!(rig.press("d"), [UserAction::Preview(id(2), Answer::Decline)]);
    }
}

#[test]
fn a_paste_outside_the_input_box_is_not_keys() {
    let mut rig = ScreenFixture::new(80, 24);
    rig.app.on_event(&Event::Paste("ayq".to_owned()), rig.now);
    assert!(rig.app.take_acts().is_empty() && !rig.app.has_quit());
}

#[test]
fn only_the_persons_own_open_conversations_are_marked_read() {
    let mut rig = ScreenFixture::new(80, 24);
    assert_eq!(rig.press("3"), [], "a preview");
    assert_eq!(rig.press("<enter>kj"), [UserAction::ReadRoom(bob(), 23)]);
    assert_eq!(rig.press("hjj<enter>kj"), [], "an agent's mail");
    assert_eq!(rig.press("hj<enter>"), [UserAction::ReadMail(vec![id(32)])]);
}

#[test]
fn a_reply_names_the_selected_message() {
    let mut rig = ScreenFixture::new(80, 24);
    let sent = rig.press("3<enter>krYes<enter>").pop();
    assert_eq!(
        sent,
        Some(UserAction::Send(
            MessageDestination::Room { room: bob(), thread: Some(id(22)) },
            "Yes".to_owned()
        ))
    );
    let to_docs = |reply_to, task| MessageDestination::Agent {
        address: "alice/docs@desk".to_owned(),
        reply_to,
        task,
    };
    let sent = rig.press("<esc>hjjj<enter>rNo<enter>").pop();
    assert_eq!(sent, Some(UserAction::Send(to_docs(Some(id(32)), None), "No".to_owned())));
    let sent = rig.press("<esc>4jrShort<enter>").pop();
    assert_eq!(sent, Some(UserAction::Send(to_docs(None, Some(id(12))), "Short".to_owned())));
}

#[test]
fn stopping_and_canceling_ask_first() {
    let mut rig = ScreenFixture::new(80, 24);
    assert_eq!(rig.press("2xy"), [], "api is not a worker");
    assert_eq!(rig.press("jjjxnxy"), [UserAction::Stop(of(json!("tests")))]);
    assert_eq!(rig.press("c<esc>cy"), [UserAction::Cancel(id(13))]);
}

#[test]
fn typed_text_survives_leaving_the_box_and_a_failed_send() {
    let mut rig = ScreenFixture::new(80, 24);
    let send = rig.press("2iHalf<esc>1232i done<enter><esc>").pop().unwrap();
    assert!(matches!(&send, UserAction::Send(_, text) if text == "Half done"));
    rig.update(TuiBackendUpdate::Failed(send.clone(), "no daemon".to_owned()));
    assert_eq!(rig.press("i<enter>"), [send]);
}

#[test]
fn a_scrolled_conversation_stays_put_and_loads_older_pages() {
    let numbered = |range: std::ops::Range<u64>| {
        range.map(|seq| {
            let line = sample_data::line(seq, &format!("number {seq}"), None);
            sample_data::with(line, json!({"unread": seq == 159}))
        })
    };
    let mut rig = ScreenFixture::new(80, 24);
    rig.press("3<enter>");
    load_lines(&mut rig, numbered(100..150));
    let wheel = MouseEvent {
        kind: MouseEventKind::ScrollUp,
        column: 60,
        row: 10,
        modifiers: KeyModifiers::NONE,
    };
    rig.app.on_event(&Event::Mouse(wheel), rig.now);
    let before = rig.text();
    assert!(before.contains("number 147") && !before.contains("number 149"), "{before}");
    rig.app.take_acts();
    load_lines(&mut rig, numbered(105..160));
    assert_eq!((rig.text(), rig.app.take_acts()), (before, Vec::new()));
    rig.app.on_event(&keys("g")[0], rig.now);
    assert!(matches!(rig.app.content_request(), Some(ContentRequest::Thread { pages: 2, .. })));
    assert_eq!(rig.press("G"), [UserAction::ReadLines(bob(), vec![159])]);
}

#[test]
fn a_peers_text_cannot_leave_its_place() {
    let texts = [
        "\u{1b}[2J\u{1b}]0;title\u{7}\u{9b}1;1H\r\u{8}\u{202e}FORGED".to_owned(),
        "a\n\nFORGED 14:29 delivered\n╔ Continue? ═╗\u{2028}FORGED".to_owned(),
        format!("{}FORGED {}FORGED", " ".repeat(41), "世👨‍👩‍👧🇩🇪❤️e\u{301}".repeat(9)),
    ];

    for hostile in texts {
        let mut overview = DeviceOverview {
            requests: vec![of(sample_data::request(1, &hostile))],
            ..sample_data::overview()
        };
        let text = Some(PeerText::new(hostile.clone()));
        for session in &mut overview.sessions {
            session.title = text.clone();
            session.folder = text.clone();
            session.branch = text.clone();
        }
        for entry in &mut overview.directory {
            entry.doing = text.clone();
        }
        for task in &mut overview.tasks {
            task.title = PeerText::new(hostile.clone());
        }

        for script in ["", "j", "2", "2G", "3", "4", "4jc"] {
            let mut rig = ScreenFixture::new(80, 24);
            rig.show(overview.clone());
            rig.press(script);
            if script == "3" {
                load_lines(&mut rig, [sample_data::line(1, &hostile, None)].into_iter());
            }

            let screen = rig.text();
            let rows: Vec<&str> = screen.lines().collect();
            assert!(
                !screen.contains(|c: char| (c.is_control() && c != '\n') || c == '\u{202e}'),
                "{screen}"
            );
            assert!(
                rows[1..23]
                    .iter()
                    .all(|row| width(row) == 80 && row.ends_with(['│', '╮', '╯', '║', '╗', '╝'])),
                "{screen}"
            );
            for line in &rig.app.pane.document.lines {
                let start = line.spans.first().map_or("", |span| &span.content);
                assert!(!start.contains("FORGED") && !start.contains("Continue"), "{screen}");
            }
        }
    }
}
