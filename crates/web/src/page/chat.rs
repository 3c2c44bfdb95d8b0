//! Builds the card of a chat message.

use messaging_actions::chat_text;
use messaging_actions::names::DisplayNames;
use messaging_ipc::shapes::{ChatLine, CopySource, Direction, LineState};
use serde::Serialize;

use super::{WebBadge, WebCard, WebColorTone, WebReadMark, markdown};

/// What the page draws above a chat message's text.
#[derive(Serialize)]
pub(super) struct WebChatMarks {
    /// The index of another person's colour.
    colour: Option<usize>,
    /// Where a run of copies starts or has ended.
    copy: Option<String>,
    late: Option<&'static str>,
}

pub(super) fn message_card(
    names: &DisplayNames,
    line: &ChatLine,
    previous_source: Option<&CopySource>,
) -> WebCard {
    let mine = line.direction == Direction::Out;
    let title = match line.notice {
        Some(_) => "(note)".to_owned(),
        None => chat_text::shown_author(names, line),
    };
    let tag = match line.state {
        None if line.mentions_you => WebBadge::new("@you", WebColorTone::Warn),
        None | Some(LineState::Refused) => WebBadge::default(),
        Some(LineState::Sent) => WebBadge::new("sending", WebColorTone::Plain),
        Some(LineState::Held) => WebBadge::new("waiting for approval", WebColorTone::Warn),
        Some(LineState::Delivered) => WebBadge::new("delivered", WebColorTone::Plain),
    };
    let marks = WebChatMarks {
        colour: (!mine && line.notice.is_none()).then(|| chat_text::person_colour(&line.person)),
        copy: chat_text::copy_run_mark(previous_source, line),
        late: line.late.then_some(chat_text::LATE_MARK),
    };
    let text = match line.agent {
        Some(_) => markdown::parse(line.text.as_untrusted()),
        None => markdown::parse_code_blocks(line.text.as_untrusted()),
    };
    WebCard {
        id: line.id.to_string(),
        tag,
        title,
        at: Some(line.at),
        mine,
        chat: Some(marks),
        quote: line.quote.as_ref().map(|quote| chat_text::excerpt_line(names, quote)),
        read: line.unread.then(|| WebReadMark::Line(line.conversation.clone(), line.seq)),
        texts: vec![(String::new(), text)],
        warnings: chat_text::failure_note(names, line).into_iter().collect(),
        ..WebCard::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn marks_are_separate_from_the_text() {
        let device = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
        let mut line = json!({
            "id": "01JZ3V7H2Q4W8X9Y0Z1A000001", "conversation": "dm:bob", "seq": 1, "at": 1,
            "person": "bob", "device": device, "direction": "in", "text": "a\nb", "unread": true,
            "mentionsYou": true, "late": true, "copiedFrom": {"device": device, "label": "desk"},
        });
        line["quote"] = line.clone();
        let line: ChatLine = serde_json::from_value(line).unwrap();
        let card = json!(message_card(&DisplayNames::default(), &line, None));

        let marks = json!({
            "colour": chat_text::person_colour(&line.person), "copy": "copied from desk",
            "late": "arrived late",
        });
        assert_eq!(card["chat"], marks);
        assert_eq!(card["quote"], "bob (copy): a b");
        assert_eq!(card["read"], json!({"line": ["dm:bob", 1]}));
        assert_eq!(card["tag"]["text"], "@you");
        assert_eq!(card["texts"], json!([["", "a\nb"]]));

        let next = message_card(&DisplayNames::default(), &line, line.copied_from.as_ref());
        assert_eq!(next.chat.unwrap().copy, None);
    }
}
