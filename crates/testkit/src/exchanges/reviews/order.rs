//! Checks that a person's lists are in the order of writing, although renewed mail arrives late.
//! Spec: §8.4 "Mail between people"

use serde_json::{Value, json};

use super::ReviewSim;

impl ReviewSim {
    pub(super) fn check_order(&mut self, device: usize) {
        let mut list = |method, member: &str| -> Vec<Value> {
            let result = self.team.must(device, method, json!({}))[member].take();
            serde_json::from_value(result).unwrap_or_default()
        };
        let requests = list("request.list", "requests");
        let mut exchanges = list("agents.attention", "exchanges");
        exchanges.retain(|exchange| exchange["direction"] == "in");
        // Each person's first 20 come before the others.
        exchanges.truncate(20);
        let mut inbox = self.inbox(device);
        inbox.reverse();

        for (name, list) in [("requests", requests), ("exchanges", exchanges), ("inbox", inbox)] {
            let position =
                |mail: &Value| self.written.iter().position(|text| mail["preview"] == *text);
            let positions: Vec<_> = list.iter().filter_map(position).collect();
            if !positions.is_sorted() {
                self.team
                    .violations
                    .push(format!("out of order: {name} on {device}: {positions:?}"));
            }
        }
    }
}
