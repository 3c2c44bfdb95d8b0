//! How a device comes to lack an X-Wing key: an admin adds it, or it loses its seeds.
//! Spec: §5 "Post-quantum sealing"

use messaging_core::time::Ms;
use messaging_daemon_engine::identity::PendingKey;
use serde_json::{Value, json};

use super::{LifecycleSim, MINUTE};
use crate::world::{RELAY_URL, SealingCoverageCase};

impl LifecycleSim {
    /// Admits a device by `member.add`, which leaves it classical until it rotates.
    pub(super) fn add(&mut self, host: usize, device: usize, label: &str) -> Result<Value, String> {
        let status = self.ask_at(host, "daemon.status", json!({}))?;
        let pair = json!({ "relay": RELAY_URL, "team": status["realm"]["id"], "person": "alice", "label": label });
        let mut member = self.ask_at(device, "team.pair", pair)?;
        member.as_object_mut().and_then(|fields| fields.remove("card"));

        self.ask_at(host, "team.add", member)?;
        self.ask_at(device, "team.claim", json!({}))?;
        Ok(self.ask_at(device, "daemon.status", json!({}))?["identity"].take())
    }

    /// Takes a hybrid device's seeds while a message waits for it. The sender must be told at once.
    ///
    /// With `downgrade`, the spare key becomes a pending one, which is how an older version reads it.
    pub(super) fn lose_seeds(&mut self, device: usize, downgrade: bool) {
        self.wake(device);
        self.with_host(|life, _| life.rotate_now(device));
        self.with_host(|life, host| {
            life.write(host, device);
        });
        self.tracker.waive_delivery(Some(device));

        self.world.edit_keys(device, |keys| {
            keys.xwing.clear();
            let spare = if downgrade { keys.spare.take() } else { None };
            keys.pending = spare.map(|secret| PendingKey { secret, at: Ms(0) });
        });
        self.wake(device);
        self.with_host(|life, _| life.advance(MINUTE));

        match self.last_stage() {
            Some((stage, code))
                if stage == "rejected" && matches!(&*code, "bad_signature" | "roster_conflict") =>
            {
                self.world.watch.mixes.insert(SealingCoverageCase::Unopened);
            }
            other => {
                self.violation(format!("mail for a lost seed of machine {device} is {other:?}"))
            }
        }
    }
}
