//! HTML export. All untrusted text is escaped, hidden characters are made visible, and the page may
//! not load or run anything.

use messaging_actions::chat_text::copy_mark;
use messaging_actions::names::DisplayNames;
use messaging_core::file::StoredFile;
use messaging_core::peer_text::terminal_safe;
use messaging_ipc::methods::archive::{Held, HeldMail};
use messaging_ipc::shapes::{A2aObject, ChatLine, Content, Direction};
use serde_json::Value;

use super::exported_time;
use crate::terminal::render::timestamp;

/// The HTML before the first message.
pub(super) const HEAD: &str = "<!DOCTYPE html>
<html lang=\"en\"><head><meta charset=\"utf-8\">
<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">
<meta name=\"viewport\" content=\"width=device-width\"><title>Messages</title>
<style>
body { font: 15px/1.5 system-ui, sans-serif; max-width: 48em; margin: 2em auto; padding: 0 1em; }
article { border-top: 1px solid #8884; padding: .6em 0; }
header { color: #777; font-size: .85em; }
pre { font: inherit; white-space: pre-wrap; overflow-wrap: anywhere; margin: .3em 0; }
.out pre { border-left: 3px solid #58a; padding-left: .6em; }
.in pre { border-left: 3px solid #5a8; padding-left: .6em; }
</style></head><body><h1>Messages</h1>
";

/// The HTML after the last message.
pub(super) const FOOT: &str = "</body></html>\n";

/// Renders one message as HTML.
pub(super) fn render_entry(names: &DisplayNames, entry: &Held) -> String {
    let time = timestamp(exported_time(entry));
    match entry {
        Held::Mail(mail) => self::render_mail(names, mail, &time),
        Held::Line(line) => self::render_chat_line(names, line, &time),
    }
}

fn render_mail(names: &DisplayNames, mail: &HeldMail, time: &str) -> String {
    let peer = names.format_peer(&mail.peer);
    let (class, from, to) = match mail.direction {
        Direction::In => ("in", peer.as_str(), mail.session.as_str()),
        Direction::Out => ("out", mail.session.as_str(), peer.as_str()),
    };
    let code_suffix = mail.code.map(|code| format!(", {code}")).unwrap_or_default();
    let mut text = format!(
        "<article class=\"{class}\" id=\"{class}-{}\"><header><time>{time}</time> {} → {} · {}{code_suffix}</header>",
        mail.id,
        escape(from),
        escape(to),
        mail.stage.as_str(),
    );
    match &mail.message {
        Some(message) => text += &render_body(message),
        None => text += "<p>No copy of its text was kept.</p>",
    }
    text + "</article>\n"
}

fn render_chat_line(names: &DisplayNames, line: &ChatLine, time: &str) -> String {
    let class = match line.direction {
        Direction::In => "in",
        Direction::Out => "out",
    };
    let agent_suffix = line.agent.as_ref().map(|agent| format!("/{agent}")).unwrap_or_default();
    format!(
        "<article class=\"{class}\"><header><time>{time}</time> {}{} · {}{}</header><pre>{}</pre>{}</article>\n",
        escape(&names.typeable_name(&line.person)),
        escape(&agent_suffix),
        escape(&names.with_person_name(&line.conversation.to_string())),
        escape(
            &line
                .copied_from
                .as_ref()
                .map(|source| format!(" · {}", copy_mark(source)))
                .unwrap_or_default()
        ),
        escape(line.text.as_untrusted()),
        render_body(&line.attachments()),
    )
}

fn render_body(message: &A2aObject) -> String {
    let mut text = String::new();
    for (content, part) in message.parts() {
        let string_field = |name: &str| part.get(name).and_then(Value::as_str).unwrap_or_default();
        text +=
            &match content {
                Content::Text(said) => format!("<pre>{}</pre>", escape(said)),
                Content::Raw(raw) => format!(
                    "<p>{} {} ({} characters of base64 in messages.jsonl)</p>",
                    escape(string_field("filename")),
                    escape(string_field("mediaType")),
                    raw.len(),
                ),
                Content::Url(url) => format!(
                    "<p>{}</p>",
                    escape(&StoredFile::of_part(part).map_or_else(
                        || url.to_owned(),
                        |file| super::stored_file_placeholder(&file)
                    ))
                ),
                Content::Data(data) => format!("<pre>{}</pre>", escape(&data.to_string())),
            };
    }
    text
}

/// Escapes untrusted text, so that it cannot form a tag or an entity, or end an attribute.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in terminal_safe(text).chars() {
        match character {
            '&' => out += "&amp;",
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '"' => out += "&quot;",
            '\'' => out += "&#39;",
            '`' => out += "&#96;",
            character => out.push(character),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_export_escapes_all_user_text() {
        let hostile = "</pre><script>alert(1)</script><img src=x onerror=\"a\">&lt;'`\u{202e}\u{1b}]8;;x\u{7}";
        let safe = escape(hostile);
        for sign in ['<', '>', '"', '\'', '`', '\u{202e}', '\u{1b}', '\u{7}'] {
            assert!(!safe.contains(sign), "{safe}");
        }
        assert!(
            safe.contains("&lt;script&gt;")
                && safe.contains("&amp;lt;")
                && safe.contains("[U+202E]")
        );
        assert!(HEAD.contains("default-src 'none'"));
    }
}
