//! Lets a scenario read the daemons' envelopes, and play their judges, shares and other child processes.

use messaging_core::envelope::Checked;
use messaging_core::seal::testing::open_hybrid_unverified;
use messaging_daemon_engine::DaemonEffect;
use messaging_daemon_engine::identity::IdentityFile;
use serde_json::Value;
use std::collections::BTreeMap;

use super::SimWorld;

/// Something that left a daemon, other than a line to a client.
pub(crate) enum TappedOutput {
    /// The two addresses and the plaintext of an envelope between two devices.
    Envelope { from: usize, to: usize, payload: String },
    /// An effect that the scenario has to carry out, or a log event.
    Effect(DaemonEffect),
}

pub(super) struct OutputTap {
    /// Each device's keys when an envelope last needed newer ones.
    keys: BTreeMap<usize, IdentityFile>,
    outputs: Vec<TappedOutput>,
}

impl SimWorld {
    /// Collects outputs from now on. It also ends the per-turn checks of records, which expect the main scenario's texts.
    pub(crate) fn start_tap(&mut self) {
        self.tap = Some(OutputTap { keys: self.current_keys(), outputs: Vec::new() });
    }

    fn current_keys(&self) -> BTreeMap<usize, IdentityFile> {
        let daemons = self.daemons.iter().enumerate();
        daemons.filter_map(|(machine, daemon)| Some((machine, daemon.files.identity()?))).collect()
    }

    /// Like [`Self::start_tap`], but opens no envelopes.
    pub(crate) fn start_tap_of_effects(&mut self) {
        self.tap = Some(OutputTap { keys: BTreeMap::new(), outputs: Vec::new() });
    }

    /// Returns the outputs since the last call.
    pub(crate) fn take_tapped(&mut self) -> Vec<TappedOutput> {
        self.tap.as_mut().map(|tap| std::mem::take(&mut tap.outputs)).unwrap_or_default()
    }

    /// Keeps an effect for the scenario, or returns it for the world to carry out.
    pub(super) fn tap_effect(&mut self, effect: DaemonEffect) -> Option<DaemonEffect> {
        let Some(tap) = &mut self.tap else { return Some(effect) };
        match &effect {
            DaemonEffect::Judge { .. }
            | DaemonEffect::StartShareRun(..)
            | DaemonEffect::StopShareRun(_)
            | DaemonEffect::CheckKeeper { .. }
            | DaemonEffect::Reload(_)
            | DaemonEffect::Notify(_) => {
                tap.outputs.push(TappedOutput::Effect(effect));
                return None;
            }
            DaemonEffect::Log(event) => {
                tap.outputs.push(TappedOutput::Effect(DaemonEffect::Log(event.clone())))
            }
            _ => {}
        }
        Some(effect)
    }

    /// Opens the envelope of a `send` frame with its recipient's keys.
    pub(super) fn tap_frame(&mut self, from: usize, text: &str) {
        let Some(tap) = self.tap.as_ref().filter(|tap| !tap.keys.is_empty()) else { return };
        let frame: Value = serde_json::from_str(text).unwrap_or_default();
        if frame["t"] != "send" {
            return;
        }

        let envelope = &frame["env"];
        let mut opened = open(&tap.keys, from, envelope);
        let newer_keys = opened.is_none().then(|| self.current_keys());
        let Some(tap) = &mut self.tap else { return };
        if let Some(keys) = newer_keys {
            opened = open(&keys, from, envelope);
            tap.keys = keys;
        }
        match opened {
            Some(opened) => tap.outputs.push(opened),
            None => self
                .watch
                .violation(format!("machine {from} sent an envelope that nobody can open")),
        }
    }
}

fn open(
    keys: &BTreeMap<usize, IdentityFile>,
    from: usize,
    envelope: &Value,
) -> Option<TappedOutput> {
    let (&to, keys) =
        keys.iter().find(|(_, keys)| envelope["to"]["device"] == keys.machine().to_string())?;
    let retained = keys.retained.iter().map(|key| &key.secret);
    let pending = keys.pending.iter().map(|key| &key.secret);
    let secrets: Vec<_> = [&keys.identity.enc].into_iter().chain(retained).chain(pending).collect();
    let seeds: Vec<_> = keys.xwing.values().collect();
    let checked = Checked::read(envelope.clone()).ok()?;
    let opened = open_hybrid_unverified(&checked, &secrets, &seeds).ok()?;
    let payload = format!("{} {} {}", envelope["from"], envelope["to"], opened.raw);
    Some(TappedOutput::Envelope { from, to, payload })
}
