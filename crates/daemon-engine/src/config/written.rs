//! `config.json` as it is written: every key may be absent, and its values are judged when they are settled.
//! Spec: §8.5, §8.11

use std::collections::BTreeSet;

use messaging_core::code::Failure;
use messaging_core::file;
use messaging_core::ids::{Hash, Label, RelayUrl, RosterPerson};
use messaging_directory_client::Pins;
use messaging_ipc::hello::Deployment;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::judge::RawJudge;
use super::{
    Collisions, Config, LocalLimits, Notify, Quota, Retention, Share, keys, wake_commands,
};
use crate::events::Level;
use crate::identity::KeychainChoice;

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Written {
    relay: Option<RelayUrl>,
    relay_key: Option<Hash>,
    person: Option<RosterPerson>,
    label: Option<Label>,
    team_id: Option<Hash>,
    realm: Option<Map<String, Value>>,
    deployment: Option<Deployment>,
    inbound: RawInbound,
    presence: RawPresence,
    wake: RawWake,
    outbound: RawOutbound,
    local: RawLocal,
    workers: RawWorkers,
    approvals: RawApprovals,
    collisions: Option<String>,
    files: RawFiles,
    judge: Option<RawJudge>,
    notify: Notify,
    scp: RawScp,
    retention: RawRetention,
    identity: RawIdentity,
    ipc: RawIpc,
    log: RawLog,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RawInbound {
    quota: RawQuota,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RawQuota {
    items: Option<u64>,
    bytes: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RawPresence {
    share: Option<Vec<String>>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RawScp {
    serve: Option<ScpProtocol>,
}

#[derive(Deserialize)]
enum ScpProtocol {
    #[serde(rename = "off")]
    Off,
    #[serde(rename = "kyora-relay/1")]
    Kyora,
    #[serde(rename = "scp/1")]
    Scp,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RawWake {
    bridge: Option<bool>,
    hosts: Option<Map<String, Value>>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawOutbound {
    refuse_secrets: Option<bool>,
    causal_limit: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawFiles {
    max_bytes: Option<u64>,
    local_bytes: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawWorkers {
    max: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawApprovals {
    wait_seconds: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawLocal {
    per_minute: Option<u64>,
    pair_limit: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawRetention {
    read_days: Option<u64>,
    orphaned_days: Option<u64>,
    sent_days: Option<u64>,
    sent_text: Option<bool>,
    task_days: Option<u64>,
    transcript_days: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawIdentity {
    store: Option<String>,
    prompt: Option<bool>,
    keychain: Option<String>,
    rotate_enc_days: Option<u64>,
}

impl RawIdentity {
    /// Returns the keychain that the settings choose, on a system that `has_keychain` or not.
    fn keychain(&self, has_keychain: bool) -> Result<Option<KeychainChoice>, Failure> {
        let rule = match self.store.as_deref().map(word).as_deref() {
            None | Some("file") => return Ok(None),
            Some("keychain") if has_keychain => {
                let choice = KeychainChoice::new(self.keychain.clone(), self.prompt == Some(true));
                let rule = "identity.keychain: expected the absolute path of a keychain file";
                return choice.map(Some).ok_or(Failure::invalid(rule));
            }
            Some("keychain") => "identity.store: the keychain is available only on macOS",
            Some(_) => "identity.store: expected file or keychain",
        };
        Err(Failure::invalid(rule))
    }
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct RawIpc {
    agent_group: Option<u64>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RawLog {
    level: Option<String>,
}

impl Written {
    /// The settings, with the defaults in the place of what is absent.
    ///
    /// Errors: `invalid_request`, naming the key or the rule.
    pub(super) fn settle(self) -> Result<Config, Failure> {
        let defaults = Config::default();
        if self.realm.is_some() && (self.relay.is_some() || self.person.is_some()) {
            return Err(Failure::invalid("realm cannot be combined with relay or person"));
        }
        if self.deployment.is_some() && self.realm.is_none() {
            return Err(Failure::invalid(
                "deployment: a host can run only a home in a key directory",
            ));
        }
        if self.deployment.is_some() && self.ipc.agent_group.is_some() {
            return Err(Failure::invalid("ipc.agentGroup: the host sets the sockets' group"));
        }
        if cfg!(windows) && self.ipc.agent_group.is_some() {
            return Err(Failure::invalid("ipc.agentGroup: not supported on Windows"));
        }
        let notify = self.notify.settle()?;
        if cfg!(windows) && notify.desktop {
            return Err(Failure::invalid(
                "notify.desktop: not supported on Windows; use notify.command",
            ));
        }
        let keychain = self.identity.keychain(cfg!(target_os = "macos"))?;
        let kept = |days: Option<u64>, default, min, key| within(days, default, min, 365, key);
        Ok(Config {
            relay_key: self.relay_key.filter(|_| self.relay.is_some()),
            relay: self.relay,
            person: self.person,
            label: self.label,
            team_id: self.team_id,
            realm: self.realm.map(realm).transpose()?,
            deployment: self.deployment,
            quota: Quota {
                items: cap(self.inbound.quota.items, 1_000, 100_000, "inbound.quota.items")?,
                bytes: cap(self.inbound.quota.bytes, 64 << 20, 1 << 40, "inbound.quota.bytes")?,
            },
            share: shared(self.presence.share.as_deref().unwrap_or_default())?,
            wake_bridge: self.wake.bridge.unwrap_or(defaults.wake_bridge),
            wake_commands: wake_commands::read(self.wake.hosts.as_ref())?,
            refuse_secrets: self.outbound.refuse_secrets.unwrap_or(defaults.refuse_secrets),
            causal_limit: cap(self.outbound.causal_limit, 200, 100_000, "outbound.causalLimit")?,
            max_workers: within(self.workers.max, 16, 0, 100, "workers.max")?.into(),
            approval_wait_seconds: within(
                self.approvals.wait_seconds,
                300,
                0,
                3_600,
                "approvals.waitSeconds",
            )?
            .into(),
            collisions: match self.collisions.as_deref().map(word).as_deref() {
                None | Some("stop") => Collisions::Stop,
                Some("tell") => Collisions::Tell,
                Some("off") => Collisions::Off,
                Some(_) => return Err(Failure::invalid("collisions")),
            },
            max_file_bytes: cap(
                self.files.max_bytes,
                file::DEFAULT_MAX_BYTES,
                file::MAX_BYTES,
                "files.maxBytes",
            )?
            .unwrap_or(file::MAX_BYTES),
            local_file_bytes: cap(self.files.local_bytes, 20 << 30, u64::MAX, "files.localBytes")?
                .unwrap_or(u64::MAX),
            judge: self.judge.map(RawJudge::settle).transpose()?,
            notify,
            scp: match self.scp.serve {
                Some(ScpProtocol::Kyora) => Some("kyora-relay/1".into()),
                Some(ScpProtocol::Scp) => Some("scp/1".into()),
                Some(ScpProtocol::Off) | None => None,
            },
            local: LocalLimits {
                per_minute: cap(self.local.per_minute, 240, 1_000_000, "local.perMinute")?,
                per_pair: cap(self.local.pair_limit, 60, 1_000_000, "local.pairLimit")?,
            },
            retention: Retention {
                read_days: kept(self.retention.read_days, 14, 1, "retention.readDays")?,
                orphaned_days: kept(self.retention.orphaned_days, 14, 1, "retention.orphanedDays")?,
                // A sent row must outlive its envelope, which lives seven days.
                sent_days: kept(self.retention.sent_days, 30, 8, "retention.sentDays")?,
                sent_text: self.retention.sent_text.unwrap_or(defaults.retention.sent_text),
                task_days: kept(self.retention.task_days, 30, 1, "retention.taskDays")?,
                transcript_days: kept(
                    self.retention.transcript_days,
                    30,
                    1,
                    "retention.transcriptDays",
                )?,
            },
            rotate_enc_days: match self.identity.rotate_enc_days {
                Some(0) => None,
                days => Some(within(days, 7, 2, 90, "identity.rotateEncDays")?),
            },
            keychain,
            agent_group: match self.ipc.agent_group {
                None => None,
                Some(gid) => {
                    Some(u32::try_from(gid).map_err(|_| Failure::invalid("ipc.agentGroup"))?)
                }
            },
            log_level: match self.log.level {
                None => defaults.log_level,
                Some(typed) => Level::parse(&word(&typed).replace("warning", "warn"))
                    .ok_or(Failure::invalid("log.level"))?,
            },
        })
    }
}

/// One of a setting's fixed words, in any case.
pub(super) fn word(typed: &str) -> String {
    typed.trim().to_ascii_lowercase()
}

fn realm(members: Map<String, Value>) -> Result<Pins, Failure> {
    Pins::read(&Value::Object(members))
        .map_err(|failure| Failure::invalid(keys::of(&format!("realm.{}", failure.at))))
}

pub(super) fn within(
    value: Option<u64>,
    default: u16,
    min: u16,
    max: u16,
    key: &'static str,
) -> Result<u16, Failure> {
    match value {
        None => Ok(default),
        Some(value) => u16::try_from(value)
            .ok()
            .filter(|days| (min..=max).contains(days))
            .ok_or(Failure::invalid(key)),
    }
}

/// A cap whose 0 means none.
fn cap(
    value: Option<u64>,
    default: u64,
    max: u64,
    key: &'static str,
) -> Result<Option<u64>, Failure> {
    match value {
        None => Ok(Some(default)),
        Some(0) => Ok(None),
        Some(value) if value <= max => Ok(Some(value)),
        Some(_) => Err(Failure::invalid(key)),
    }
}

fn shared(words: &[String]) -> Result<Share, Failure> {
    let mut share = Share::default();
    let mut seen = BTreeSet::new();
    for word in words.iter().map(|typed| word(typed)) {
        let field = match word.as_str() {
            "repo" => &mut share.repo,
            "branch" => &mut share.branch,
            "doing" => &mut share.doing,
            _ => return Err(Failure::invalid("presence.share")),
        };
        if !seen.insert(word) {
            return Err(Failure::invalid("presence.share"));
        }
        *field = true;
    }
    Ok(share)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_keychain_is_chosen_only_where_there_is_one() {
        let read = |value, has_keychain| {
            let raw: RawIdentity = serde_json::from_value(value).unwrap();
            raw.keychain(has_keychain).map_err(|failure| failure.at)
        };
        let chosen = json!({"store": "keychain", "prompt": true, "keychain": "/k/a b.keychain-db"});
        let choice = read(chosen.clone(), true).unwrap().unwrap();
        assert_eq!((choice.file(), choice.prompts()), (Some("/k/a b.keychain-db"), true));
        assert!(read(chosen, false).unwrap_err().contains("only on macOS"));
        assert_eq!(read(json!({"prompt": true, "keychain": "login"}), true), Ok(None));
        assert!(read(json!({"store": "vault"}), true).unwrap_err().contains("file or keychain"));
        for file in ["", "login", "-A", "/a\nb"] {
            let refused = read(json!({"store": "keychain", "keychain": file}), true);
            assert!(refused.unwrap_err().starts_with("identity.keychain"), "{file:?}");
        }
    }
}
