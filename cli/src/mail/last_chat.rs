//! Remembers the chat that the person saw last, because they may think that `reply` answers there.
//! Spec: §11

use std::path::PathBuf;

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::InboxItem;
use messaging_runtime::{clock, files};
use serde::{Deserialize, Serialize};

use crate::context::CliContext;

/// The record's name in the home.
pub(crate) const FILE: &str = "last-chat.json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LastChat {
    room: Room,
    shown_at: Ms,
    /// The last mail that was shown after it.
    later_mail: Option<Ulid>,
}

/// Records that a chat is shown.
pub(crate) fn record_chat(context: &CliContext, room: &Room) {
    save(context, &LastChat { room: room.clone(), shown_at: clock::wall(), later_mail: None });
}

/// Records that mail is shown.
pub(crate) fn record_mail(context: &CliContext, id: Ulid) {
    if let Some(chat) = load(context) {
        save(context, &LastChat { later_mail: Some(id), ..chat });
    }
}

/// Returns the chat that was shown after this mail, if there is one.
pub(crate) fn chat_shown_after_mail(context: &CliContext, mail: &InboxItem) -> Option<Room> {
    let chat = load(context)?;
    (chat.shown_at >= mail.at && chat.later_mail != Some(mail.id)).then_some(chat.room)
}

/// Records a followed chat again when it ends, which Ctrl-C does by dropping the command.
pub(crate) struct FollowedChatGuard<'a>(pub(crate) &'a CliContext, pub(crate) Room);

impl Drop for FollowedChatGuard<'_> {
    fn drop(&mut self) {
        record_chat(self.0, &self.1);
    }
}

/// Returns `None` if the output is for a program. A pipe counts as shown, since it may lead to a pager.
fn path(context: &CliContext) -> Option<PathBuf> {
    if context.globals.json || context.caller().is_agent() {
        return None;
    }
    Some(context.home().ok()?.join(FILE))
}

fn load(context: &CliContext) -> Option<LastChat> {
    serde_json::from_slice(&std::fs::read(path(context)?).ok()?).ok()
}

fn save(context: &CliContext, chat: &LastChat) {
    if let (Some(path), Ok(bytes)) = (path(context), serde_json::to_vec(chat)) {
        // A full disk must not keep the person from reading.
        let _ = files::replace(&path, &bytes);
    }
}
