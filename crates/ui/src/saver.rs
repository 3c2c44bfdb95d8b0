//! Saves attachments on a thread of their own, because a download may take minutes.

use std::path::Path;

use messaging_client::Place;
use messaging_ipc::shapes::A2aObject;
use tokio::sync::mpsc;

use crate::actions::Act;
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
    pub(crate) fn start(&self, act: Act, folder: String, message: A2aObject) {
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
