//! The wording around chat messages, so that `chat`, the interface and the page agree.

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_ipc::methods::conv::ChatPage;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{ChatLine, ConversationView, CopySource, Direction, LineState};

use crate::names::DisplayNames;
use crate::wording::describe_file_expiry;

/// The number of colours that [`person_colour`] chooses from.
pub const PERSON_COLOURS: usize = 6;

/// Returns the index of a person's colour, which is the same in every view and on every device.
#[must_use]
pub fn person_colour(person: &PersonId) -> usize {
    let hash =
        person.as_str().bytes().fold(0, |hash, byte| (hash * 31 + usize::from(byte)) % 65_521);
    hash % PERSON_COLOURS
}

/// Names a message's author for its reader: `bob`, `bob/api`, `you` or `you/web`.
#[must_use]
pub fn shown_author(names: &DisplayNames, line: &ChatLine) -> String {
    let person = match line.direction {
        Direction::Out => "you".to_owned(),
        Direction::In => names.typeable_name(&line.person),
    };
    line.agent.as_ref().map_or(person.clone(), |agent| format!("{person}/{agent}"))
}

/// Formats a quoted message, or a conversation's last one, as one safe line.
#[must_use]
pub fn excerpt_line(names: &DisplayNames, excerpt: &ChatLine) -> String {
    let text = excerpt.text.one_line(120);
    let mark = if excerpt.copied_from.is_some() { " (copy)" } else { "" };
    match excerpt.notice {
        Some(_) => format!("*{mark} {text}"),
        None if excerpt.state == Some(LineState::Refused) => {
            format!("✗ {}{mark}: {text}", shown_author(names, excerpt))
        }
        None => format!("{}{mark}: {text}", shown_author(names, excerpt)),
    }
}

/// The mark of a message that arrived after a later one had been read or written.
pub const LATE_MARK: &str = "arrived late";

/// Returns the mark above a message that starts or follows a run of copies. `previous` is the source of the message before it.
#[must_use]
pub fn copy_run_mark(previous: Option<&CopySource>, line: &ChatLine) -> Option<String> {
    let source = line.copied_from.as_ref();
    (source != previous).then(|| source.map_or("end of copies".to_owned(), copy_mark))
}

/// Returns what follows the name of the file at `index`: its expiry, or nothing if it is kept.
#[must_use]
pub fn file_expiry_suffix(line: &ChatLine, index: usize) -> String {
    if line.upload_failed {
        return String::new();
    }
    line.file_expiry(index)
        .map(|expiry| format!(", {}", describe_file_expiry(expiry.at, expiry.expired)))
        .unwrap_or_default()
}

/// Returns the mark of a copy.
#[must_use]
pub fn copy_mark(source: &CopySource) -> String {
    format!("copied from {}", source.label)
}

/// Says who did not get a message or its file, and why. Only a decision of the recipient is called a refusal.
#[must_use]
pub fn failure_note(names: &DisplayNames, line: &ChatLine) -> Option<String> {
    if line.state != Some(LineState::Refused) {
        return line.upload_failed.then(|| "a file was not uploaded: send it again".to_owned());
    }

    let persons = line.refused.as_deref().unwrap_or_default();
    let names = names.list(persons);
    let cause = match line.code {
        _ if persons.is_empty() => return Some("not delivered".to_owned()),
        // The code is that of the first person alone.
        _ if persons.len() > 1 => return Some(format!("not delivered to {names}")),
        Some(Code::Refused | Code::Declined | Code::RequestRequired) => {
            return Some(format!("refused by {names}"));
        }
        Some(Code::NotMember | Code::UnknownDevice | Code::NoRecipients) => {
            "the device was removed first"
        }
        None | Some(Code::Expired) => "no device confirmed it in time",
        Some(code) => code.as_str(),
    };
    Some(format!("not delivered to {names}: {cause}"))
}

/// Lists what a chat lacks: deleted messages, those of a long absence, and those sent from devices that are not linked.
#[must_use]
pub fn missing_message_notes(page: &ChatPage) -> Vec<String> {
    let deleted = page.deleted.map(|deleted| match deleted.unread {
        0 => format!("Older messages deleted: {}", deleted.count),
        unread => format!("Older messages deleted: {} ({unread} unread)", deleted.count),
    });
    let unlinked = page.unlinked.iter().map(|label| {
        format!(
            "Your messages from {label} are missing here. To copy them, run `messaging device \
             history add {label}`."
        )
    });
    let offline = page.offline_since.map(|_| {
        "This device was offline for more than a week, so older messages may be missing. They \
         arrive when their senders are online, unless those run a version before 0.5.0."
            .to_owned()
    });
    deleted.into_iter().chain(unlinked).chain(offline).collect()
}

/// Suggests a repair, if a channel's members disagree about who is in it.
#[must_use]
pub fn repair_advice(names: &DisplayNames, view: &ConversationView) -> Option<String> {
    let Room::Channel(name) = &view.conversation else { return None };
    let persons = names.list(&view.disputed);
    (!view.disputed.is_empty()).then(|| {
        format!(
            "The member lists of #{name} differ about {persons}: run `messaging channel repair \
             {name}`."
        )
    })
}
