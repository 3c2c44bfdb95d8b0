//! Checks that messages from one agent to another arrive in send order.
//! Spec: §7 "Delivery"

use super::super::SimScenario;
use super::super::ledger::{SimMessageKind, SimSendOutcome};
use super::{sent_row, texts};
use std::collections::BTreeMap;
use std::ops::Range;

/// The indices of the messages sent while a send call was pending, starting with that call's own
/// message.
type SendCallRange = Range<usize>;

impl SimScenario {
    /// Checks the delivery order, with three exceptions. A message that waits for approval arrives
    /// when approved. A retry after a lost response may be reordered. A message that the relay
    /// failed to store lands after later ones that it accepted.
    ///
    /// Calls on one connection run concurrently (§8.2), so a call that waits for a directory may be
    /// overtaken until it is answered.
    pub(super) fn verify_order(&self, found: &mut Vec<String>) {
        if self.profile.store_faults > 0 {
            return;
        }
        let mut written: BTreeMap<(usize, usize), Vec<(&str, SendCallRange)>> = BTreeMap::new();
        for (number, message) in self.ledger.messages().iter().enumerate() {
            if let (Some(to), SimSendOutcome::Promised(id), SimMessageKind::Mail, 1) =
                (message.to, &message.fate, message.about, message.tries)
            {
                let rows = self.agents.get(message.by).and_then(|agent| self.rows(agent.device));
                let sent = rows.and_then(|rows| sent_row(&rows, id));
                if sent.is_some_and(|sent| !sent.history.contains("\"held\"")) {
                    let end =
                        if self.profile.directory { message.answered_before } else { number + 1 };
                    written.entry((message.by, to)).or_default().push((id, number..end));
                }
            }
        }
        for ((by, to), ids) in written {
            let device = self.agents.get(to).map(|agent| agent.device);
            let Some(rows) = device.and_then(|device| self.rows(device)) else { continue };
            let arrived = texts(&rows, "SELECT id FROM inbox ORDER BY seq");
            let calls: Vec<SendCallRange> = arrived
                .iter()
                .filter_map(|id| ids.iter().find(|(other, _)| other == id))
                .map(|(_, call)| call.clone())
                .collect();
            if !keeps_order(&calls) {
                found.push(format!("what agent {by} wrote to agent {to} came in another order"));
            }
        }
    }
}

/// Whether the order was kept: no message was overtaken by another that was sent after the first
/// one's send call had returned.
fn keeps_order(came: &[SendCallRange]) -> bool {
    let mut newest = 0;
    came.iter().all(|call| {
        newest = call.start.max(newest);
        newest < call.end
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_check_allows_overtaking_only_a_call_that_is_still_open() {
        assert!(keeps_order(&[0..1, 1..2]));
        assert!(!keeps_order(&[1..2, 0..1]));
        assert!(keeps_order(&[1..2, 0..2, 2..3]));
        assert!(!keeps_order(&[2..3, 1..3, 0..2]));
    }
}
