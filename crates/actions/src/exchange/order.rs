//! Puts a conversation into the order of writing. The daemon pages it by arrival, so that polling misses nothing.
//! Spec: §8.4 "Mail between people"

use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_ipc::shapes::{ConvEntry, Direction};

/// Dates each message that arrived late by its writing, and moves it there.
///
/// A smaller delay may be only the sender's clock, which must not put an answer above its question.
pub fn in_order_of_writing(entries: &[ConvEntry]) -> Vec<ConvEntry> {
    let mut entries = entries.to_vec();
    for entry in &mut entries {
        // An id has the time of writing, and a renewed message keeps its id.
        if let ConvEntry::Mail { id, at, direction: Direction::In, .. } = entry
            && at.since(id.time()) > CLOCK_SKEW_MS
        {
            *at = id.time();
        }
    }
    entries.sort_by_key(|entry| entry.cursor().at);
    entries
}

#[cfg(test)]
mod tests {
    use messaging_core::ids::{Label, MachineId, PersonId, Ulid};
    use messaging_core::stage::Stage;
    use messaging_core::time::Ms;
    use messaging_ipc::shapes::PeerRef;

    use super::*;

    const MINUTE: u64 = 60_000;

    fn mail(direction: Direction, written_at: u64, listed_at: u64) -> ConvEntry {
        ConvEntry::Mail {
            id: Ulid::from_parts(Ms(written_at * MINUTE), [0; 10]),
            at: Ms(listed_at * MINUTE),
            direction,
            peer: PeerRef {
                person: PersonId::parse("bob").unwrap(),
                device: MachineId::parse("nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU").unwrap(),
                label: Label::parse("pc").unwrap(),
                agent: None,
                address: None,
            },
            preview: None,
            attachments: None,
            stage: Stage::Delivered,
            code: None,
            message_id: "m".into(),
            context_id: "c".into(),
            reply_to: None,
        }
    }

    #[test]
    fn late_mail_moves_up_but_a_slow_clock_moves_nothing() {
        let by_arrival = [
            mail(Direction::Out, 100, 100),
            mail(Direction::In, 98, 101),
            mail(Direction::In, 300, 20_000),
            mail(Direction::In, 50, 20_001),
        ];
        let times: Vec<_> = in_order_of_writing(&by_arrival)
            .iter()
            .map(|entry| entry.cursor().at.0 / MINUTE)
            .collect();
        assert_eq!(times, [50, 100, 101, 300]);
    }
}
