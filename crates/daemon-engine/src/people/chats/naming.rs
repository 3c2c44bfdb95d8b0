//! Replaces a person's id in channel notes with their name, once that person has been looked up.
//! Spec: §6.8 "Receiver rules", §8.2
//!
//! A channel change is applied before the persons in it are looked up, so its note is first written
//! with their ids.

use messaging_core::ids::{HostedPerson, PersonId};
use messaging_store::StoreError;

use super::{emit_message_change, fold_message};
use crate::engine::DaemonEngine;
use crate::store::lines;
use crate::turn::ctx::TurnContext;

/// Replaces a person's id with their name in channel notes.
pub(crate) fn name(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let name = engine.realm.display_name(person);
    for mut row in lines::notices_mentioning(cx.tx, person)? {
        let Some(text) = replace_id_with_name(&row.text, person.as_str(), &name) else { continue };
        row.text = text;
        row.change_seq = lines::next_seq(cx.tx)?;
        lines::set_text(cx.tx, &row, &fold_message(&row))?;
        emit_message_change(&engine.ipc, cx, &row)?;
    }
    Ok(())
}

/// Replaces each word `id` by `name`; `None` if nothing changes.
fn replace_id_with_name(text: &str, id: &str, name: &str) -> Option<String> {
    // People choose their own names. A name containing an id would make the note grow on each
    // replacement.
    if name.split(BETWEEN).any(|word| HostedPerson::parse(word).is_ok()) {
        return None;
    }
    let words = text.split_inclusive(BETWEEN).map(|word| {
        if word.trim_end_matches(BETWEEN) == id { word.replace(id, name) } else { word.to_owned() }
    });
    Some(words.collect::<String>()).filter(|new| new != text)
}

/// The word separators in a channel note.
const BETWEEN: [char; 3] = [' ', ',', ':'];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_person_ids_are_replaced_and_never_by_a_name_containing_one() {
        let id = format!("p_{}", "a".repeat(26));
        let text = format!("x{id} added {id}, Bob");
        assert_eq!(
            replace_id_with_name(&text, &id, "Carol"),
            Some(format!("x{id} added Carol, Bob"))
        );
        assert_eq!(replace_id_with_name(&text, &id, &format!("{id} {id}")), None);
        assert_eq!(replace_id_with_name(&format!("x{id} left"), &id, "Carol"), None);
    }
}
