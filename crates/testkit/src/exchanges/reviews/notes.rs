//! Sends and reads notes, which ask for no answer. One that was read on any device must be closed on all.
//! Spec: §3 "Resolution"

use messaging_ipc::shapes::Direction;
use serde_json::{Value, json};

use super::ReviewSim;

#[derive(Debug)]
pub(super) struct Note {
    id: String,
    text: String,
    author: usize,
    is_read: bool,
}

impl ReviewSim {
    pub(super) fn write_and_read_notes(&mut self, device: usize) {
        if self.rng.chance(50) {
            let text = format!("Note {}.", self.notes.len());
            let id = self.write(device, &text, false);
            self.notes.push(Note { id, text, author: device, is_read: false });
        }

        for (text, id, is_held) in self.unread_mail(device) {
            if let Some(note) = self.notes.iter_mut().find(|note| note.text == text)
                && self.devices.contains(&note.author)
                && self.rng.chance(60)
            {
                note.is_read = true;
                self.read(device, &id, is_held);
            }
        }
    }

    /// Lists the text and the id of each message that a device has for its person, and whether it needs approval.
    fn unread_mail(&mut self, device: usize) -> Vec<(String, Value, bool)> {
        let held = self.team.must(device, "request.list", json!({}))["requests"].take();
        let held = held.as_array().into_iter().flatten().map(|request| (request, true));
        let inbox = self.inbox(device);
        let unread = inbox.iter().filter(|item| item["stage"] != "read").map(|item| (item, false));
        held.chain(unread)
            .filter_map(|(mail, is_held)| {
                Some((mail["preview"].as_str()?.to_owned(), mail["id"].clone(), is_held))
            })
            .collect()
    }

    pub(super) fn check_notes(&mut self) {
        for device in self.devices.clone() {
            let unread = self.unread_mail(device);
            let sent = self.listed(device, Direction::Out);
            // Mail from a removed device is withheld.
            let closed = |note: &&Note| note.is_read && self.devices.contains(&note.author);
            for note in self.notes.iter().filter(closed) {
                if unread.iter().any(|(text, ..)| *text == note.text)
                    || sent.iter().any(|open| open.id.as_str() == note.id)
                {
                    self.team.violations.push(format!("not closed on {device}: {note:?}"));
                }
            }
        }
    }
}
