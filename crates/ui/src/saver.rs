//! Saves attachments and starts workers on threads of their own, because a download or a checkout may take minutes.

use std::path::Path;

use messaging_actions::action::UserAction;
use messaging_client::Place;
use messaging_ipc::shapes::A2aObject;
use tokio::sync::mpsc;

use crate::backend::Update;
use crate::run::Save;

/// Starts saves, which report to the screen themselves.
#[derive(Clone)]
pub(crate) struct Saver {
    pub(crate) save: Save,
    pub(crate) place: Place,
    pub(crate) updates: mpsc::UnboundedSender<Update>,
}

impl Saver {
    /// Runs an action on a new thread, and shows the text that it returns.
    pub(crate) fn run(
        &self,
        act: UserAction,
        work: impl FnOnce() -> std::io::Result<String> + Send + 'static,
    ) {
        let updates = self.updates.clone();
        std::thread::spawn(move || {
            updates
                .send(work().map_or_else(|why| Update::Failed(act, why.to_string()), Update::Done))
                .is_ok()
        });
    }

    pub(crate) fn start(&self, act: UserAction, folder: String, message: A2aObject) {
        let Self { save, place, updates } = self.clone();
        std::thread::spawn(move || {
            let mut shown = String::new();
            let mut tell = |text: String| {
                if std::mem::replace(&mut shown, text.clone()) != text {
                    let _ = updates.send(Update::Done(text));
                }
            };
            let _ = updates.send(match save(&place, Path::new(&folder), &message, &mut tell) {
                Ok(names) => Update::Done(format!("Saved {} in {folder}.", names.join(", "))),
                Err(why) => Update::Failed(act, why),
            });
        });
    }
}
