//! Mbox export: one RFC 5322 message per entry, with every part in base64 to preserve its exact
//! bytes.
//!
//! `mail-builder` would replace only the 30 lines that write the parts. It chooses the encoding of a text itself, which can
//! change its line ends and leave a line that starts with `From `, and it ends lines with CRLF, where mbox needs LF.

use std::fmt::Write as _;

use messaging_actions::chat_text::copy_mark;
use messaging_actions::names::DisplayNames;
use messaging_core::b64;
use messaging_core::file::StoredFile;
use messaging_core::time::Ms;
use messaging_ipc::methods::archive::{Held, HeldMail};
use messaging_ipc::shapes::{Content, Direction};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value};

use super::exported_time;
use crate::error::CliError;

/// A formatter of mbox messages.
#[derive(Debug)]
pub(super) struct MboxFormatter {
    /// This device, as `person@label`.
    me: String,
}

/// One part of a message.
struct MboxMessagePart {
    kind: String,
    name: Option<String>,
    bytes: Vec<u8>,
}

impl MboxFormatter {
    pub(super) fn new(me: String) -> Self {
        Self { me }
    }

    /// Formats one message, including its mbox separator line.
    pub(super) fn message(&self, names: &DisplayNames, entry: &Held) -> Result<String, CliError> {
        let time = exported_time(entry);
        let mut out =
            format!("From messaging@localhost {}\n", format_date(time, "%a %b %e %H:%M:%S %Y"));
        let mut write_header = |name: &str, value: &str| {
            let _ = writeln!(out, "{name}: {value}");
        };
        write_header("Date", &format_date(time, "%a, %d %b %Y %H:%M:%S +0000"));

        let (id, pieces) = match entry {
            Held::Mail(mail) => {
                let peer = match &mail.peer.address {
                    Some(address) => address.to_string(),
                    None => mail.peer.person.to_string(),
                };
                let (person, label) = self.me.split_once('@').unwrap_or(("me", "here"));
                let own_address = format!("{person}/{}@{label}", mail.session);
                let (from, to, way) = match mail.direction {
                    Direction::In => (&peer, &own_address, "in"),
                    Direction::Out => (&own_address, &peer, "out"),
                };
                write_header("From", &format_email_mailbox(names, from));
                write_header("To", &format_email_mailbox(names, to));
                write_header("Message-ID", &format!("<{}.{way}@messaging.invalid>", mail.id));
                if let Some(reply_to) = &mail.reply_to {
                    let opposite_direction = if way == "in" { "out" } else { "in" };
                    write_header(
                        "In-Reply-To",
                        &format!("<{reply_to}.{opposite_direction}@messaging.invalid>"),
                    );
                }
                write_header("X-Messaging-Id", mail.id.as_str());
                write_header("X-Messaging-Stage", mail.stage.as_str());
                write_header(
                    "X-Messaging-Context",
                    &encode_header_word(mail.context_id.as_untrusted()),
                );
                if let Some(task) = &mail.task_id {
                    write_header("X-Messaging-Task", task.as_str());
                }
                if mail.message.is_none() {
                    write_header("X-Messaging-Text", "not kept");
                }
                (mail.id, build_mime_parts(mail)?)
            }
            Held::Line(line) => {
                let agent_suffix =
                    line.agent.as_ref().map(|agent| format!("/{agent}")).unwrap_or_default();
                write_header(
                    "From",
                    &format_email_mailbox(names, &format!("{}{agent_suffix}", line.person)),
                );
                write_header("To", &format_email_mailbox(names, &line.conversation.to_string()));
                write_header("Message-ID", &format!("<{}.line@messaging.invalid>", line.id));
                write_header("X-Messaging-Id", line.id.as_str());
                // Mail programs hide unknown headers, so the text has the mark too.
                let mut mark = String::new();
                if let Some(source) = &line.copied_from {
                    write_header("X-Messaging-Copied-From", source.label.as_str());
                    mark = format!("[{}] ", copy_mark(source));
                }
                let bytes = (mark + line.text.as_untrusted()).into_bytes();
                (
                    line.id,
                    [MboxMessagePart { kind: TEXT.to_owned(), name: None, bytes }]
                        .into_iter()
                        .chain(line.files.iter().map(placeholder_part))
                        .collect(),
                )
            }
        };

        write_header("Subject", &subject(&pieces));
        write_header("MIME-Version", "1.0");
        let boundary = format!("=_{id}");
        write_header("Content-Type", &format!("multipart/mixed; boundary=\"{boundary}\""));
        out.push('\n');

        for piece in &pieces {
            let _ = write!(out, "--{boundary}\nContent-Type: {}\n", piece.kind);
            if let Some(name) = &piece.name {
                let _ = writeln!(
                    out,
                    "Content-Disposition: attachment; filename*=UTF-8''{}",
                    percent_encode(name)
                );
            }
            out.push_str("Content-Transfer-Encoding: base64\n\n");
            let encoded = b64::encode_standard(&piece.bytes);
            for line in encoded.as_bytes().chunks(76) {
                out.push_str(str::from_utf8(line).unwrap_or_default());
                out.push('\n');
            }
        }
        let _ = write!(out, "--{boundary}--\n\n");
        Ok(out)
    }
}

fn placeholder_part(file: &StoredFile) -> MboxMessagePart {
    MboxMessagePart {
        kind: TEXT.to_owned(),
        name: None,
        bytes: super::stored_file_placeholder(file).into_bytes(),
    }
}

fn build_mime_parts(mail: &HeldMail) -> Result<Vec<MboxMessagePart>, CliError> {
    let mut mime_parts = Vec::new();
    for (content, part) in mail.message.iter().flat_map(|message| message.parts()) {
        if let Some(file) = StoredFile::of_part(part) {
            mime_parts.push(placeholder_part(&file));
            continue;
        }
        let (default, bytes) = match content {
            Content::Text(text) => (TEXT, text.as_bytes().to_vec()),
            Content::Raw(raw) => (BYTES, b64::decode_standard(raw).map_err(CliError::from)?),
            Content::Url(url) => ("text/uri-list", url.as_bytes().to_vec()),
            Content::Data(data) => ("application/json", data.to_string().into_bytes()),
        };
        let is_raw = matches!(content, Content::Raw(_));
        let content_type = if is_raw { media_type(part).unwrap_or(default) } else { default };
        let name = string_field(part, "filename").map(ToOwned::to_owned);
        mime_parts.push(MboxMessagePart { kind: content_type.to_owned(), name, bytes });
    }
    if mime_parts.is_empty() {
        mime_parts.push(MboxMessagePart { kind: TEXT.to_owned(), name: None, bytes: Vec::new() });
    }
    Ok(mime_parts)
}

fn string_field<'p>(part: &'p Map<String, Value>, name: &str) -> Option<&'p str> {
    part.get(name).and_then(Value::as_str)
}

/// Returns the author's media type if it is valid. It must be checked because it goes into a
/// header.
fn media_type(part: &Map<String, Value>) -> Option<&str> {
    let declared_type = string_field(part, "mediaType")?;
    let (group, name) = declared_type.split_once('/')?;
    let is_token = |text: &str| {
        !text.is_empty()
            && text.len() <= 64
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$&^_.+-".contains(&b))
    };
    (is_token(group) && is_token(name) && group != "multipart" && group != "message")
        .then_some(declared_type)
}

/// Formats an address as an email mailbox in a reserved domain.
fn format_email_mailbox(names: &DisplayNames, address: &str) -> String {
    format!(
        "{} <{}@messaging.invalid>",
        encode_header_word(&names.with_person_name(address)),
        percent_encode(address).replace('%', "=")
    )
}

/// Encodes text for a header, truncated to 45 bytes.
fn encode_header_word(text: &str) -> String {
    let mut truncated_text = text;
    while truncated_text.len() > 45 {
        truncated_text = truncated_text
            .char_indices()
            .next_back()
            .and_then(|(at, _)| truncated_text.get(..at))
            .unwrap_or_default();
    }
    format!("=?utf-8?B?{}?=", b64::encode_standard(truncated_text.as_bytes()))
}

fn subject(pieces: &[MboxMessagePart]) -> String {
    let text = pieces.first().filter(|piece| piece.kind == TEXT);
    let text = text.and_then(|piece| str::from_utf8(&piece.bytes).ok()).unwrap_or_default();
    encode_header_word(text.lines().next().unwrap_or_default())
}

fn percent_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

    utf8_percent_encode(text, ESCAPED).to_string()
}

fn format_date(at: Ms, format: &str) -> String {
    match jiff::Timestamp::from_millisecond(at.as_i64()) {
        Ok(time) => time.strftime(format).to_string(),
        Err(_) => "Thu, 01 Jan 1970 00:00:00 +0000".to_owned(),
    }
}

const TEXT: &str = "text/plain; charset=utf-8";
const BYTES: &str = "application/octet-stream";

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn held(parts: Value) -> Held {
        let id = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
        let held = json!({"type": "mail", "id": id, "at": 1_800_000_000_000_u64, "direction": "in", "session": "cli",
            "peer": {"person": "bob", "device": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", "label": "desk",
                "agent": "api", "address": "bob/api@desk"},
            "messageId": id, "contextId": "x\nEvil: yes", "stage": "read", "sentAt": 1_800_000_000_000_u64,
            "message": {"parts": parts}});
        serde_json::from_value(held).unwrap()
    }

    #[test]
    fn mbox_parts_round_trip_exactly_and_cannot_inject_headers() {
        let text = "From me\nFrom: evil\n\n--=_01ARZ3NDEKTSV4RRFFQ69G5FAV\nX: y\r\n\u{0}🌱";
        let parts = json!([{"text": text}, {"raw": "AAEC/w==", "filename": "a\nEvil: yes", "mediaType": "a/b\nEvil: yes"},
            {"raw": "AAEC", "mediaType": "image/png"}]);
        let written = MboxFormatter::new("alice@laptop".to_owned())
            .message(&DisplayNames::default(), &held(parts))
            .unwrap();
        assert!(!written.contains("\nEvil"), "{written}");
        assert!(
            written.starts_with("From messaging@localhost Fri Jan 15 08:00:00 2027\n"),
            "{written}"
        );
        assert_eq!(written.matches("\nFrom ").count(), 0);
        let bodies: Vec<Vec<u8>> = written
            .split("Content-Transfer-Encoding: base64\n\n")
            .skip(1)
            .map(|part| {
                let encoded: String =
                    part.lines().take_while(|line| !line.starts_with("--")).collect();
                b64::decode_standard(&encoded).unwrap()
            })
            .collect();
        assert_eq!(bodies, [text.as_bytes(), &[0, 1, 2, 255], &[0, 1, 2]]);
        assert!(written.contains("Content-Type: application/octet-stream\nContent-Disposition"));
        assert!(written.contains("Content-Type: image/png\n"));
        assert!(written.lines().all(|line| line.len() <= 200 && line.is_ascii()));
    }
}
