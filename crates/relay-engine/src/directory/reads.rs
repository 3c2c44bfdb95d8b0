//! Reads: tree heads of any size, and persons at the epochs that are kept.
//! Spec: §7 "Directory frames", §15.7, §15.10
//!
//! A read at a tree head returns only what that head's epoch committed, never an entry or keys
//! statement that is waiting for the next epoch.

use std::collections::BTreeMap;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{LogHead, LogSeq, MapKey, MapValue, tombstone};
use messaging_core::ids::{HostedPerson, MachineId, Req};
use messaging_core::limits::{FRAME_BYTES, ROSTER_FRAME_BYTES};
use messaging_core::relay_auth::Challenge;
use messaging_core::time::Now;
use messaging_store::{PendingEffects, StoreError, StoreReader};
use messaging_wire::directory::text::{self, Proofs};
use messaging_wire::directory::{HeadsAsk, Lookup, SthAsk};

use super::KeyDirectoryState;
use super::epochs::ServedTreeHead;
use crate::frame_error::{FrameHandlingError, refuse};
use crate::input::RelayEffect;
use crate::store::{devices, epochs, logs, statements};

/// Bytes reserved in a frame for everything but its persons: a tree head, a leaf with its path, and
/// names.
const FRAME_REST: usize = 8_192;

/// Once a request has caused this many entries to be verified (about 30 ms of work), it gets a
/// partial answer.
const VERIFIED: u64 = 256;

impl KeyDirectoryState {
    /// The latest tree head's text, for a reply to a change.
    pub(crate) fn sth_text(&self) -> &str {
        self.epochs.latest().map_or("null", |latest| latest.proof_context().sth)
    }

    /// `dir.sth`: a tree head of any size, and proofs of it.
    pub(crate) fn sth(
        &self,
        rows: &StoreReader<'_>,
        req: &Req,
        ask: SthAsk,
    ) -> Result<String, FrameHandlingError> {
        let latest = self.epochs.latest().ok_or(StoreError::Corrupt)?;
        let latest_size = latest.sth.size.get();
        let size = ask.size.unwrap_or(latest_size);
        if size == 0 || size > latest_size {
            return refuse(Code::InvalidRequest, "size");
        }
        let consistency = match ask.from {
            Some(from) if from == 0 || from > size => return refuse(Code::InvalidRequest, "from"),
            Some(from) => {
                Some(self.epochs.consistency_proof(from, size).ok_or(StoreError::Corrupt)?)
            }
            None => None,
        };
        let epoch_proof = match ask.epoch {
            Some(epoch) if epoch >= size => return refuse(Code::InvalidRequest, "epoch"),
            Some(epoch) => {
                let (leaf, _) = epochs::get(rows, epoch)?.ok_or(StoreError::Corrupt)?;
                Some(self.epochs.proof(leaf, size).ok_or(StoreError::Corrupt)?)
            }
            None => None,
        };
        let rotation_count = self.rotations.partition_point(|rotation| rotation.from_size <= size);
        let rotations = self.rotations.get(..rotation_count).unwrap_or_default();
        let proofs =
            Proofs { consistency: consistency.as_ref(), epoch: epoch_proof.as_ref(), rotations };
        if size == latest_size {
            return Ok(text::sth_is(req, latest.proof_context(), &proofs));
        }
        let (leaf, sth) = epochs::get(rows, size.saturating_sub(1))?.ok_or(StoreError::Corrupt)?;
        let head = self.epochs.proof(leaf, size).ok_or(StoreError::Corrupt)?;
        let sth = text::json(&sth);
        let head = text::json(&head);
        Ok(text::sth_is(req, text::At { sth: &sth, head: &head }, &proofs))
    }

    /// `dir.heads`: returns the value that the Merkle map commits to for each person.
    ///
    /// Errors: `invalid_request` if a requested person existed at that tree size but has since been
    /// erased.
    pub(crate) fn heads(
        &self,
        rows: &StoreReader<'_>,
        req: &Req,
        ask: &HeadsAsk,
    ) -> Result<String, FrameHandlingError> {
        let served_head = self.served_head(ask.size)?;
        let mut heads = Vec::with_capacity(ask.persons.len());
        for person in &ask.persons {
            heads.push(head_of(rows, served_head, person)?);
        }
        Ok(text::heads_are(req, served_head.proof_context(), &heads))
    }

    /// `dir.device`: returns the head of the device's owner, as the latest tree head commits it.
    pub(crate) fn device_owner_head(
        &self,
        rows: &StoreReader<'_>,
        req: &Req,
        device: &MachineId,
    ) -> Result<String, FrameHandlingError> {
        let served_head = self.served_head(None)?;
        let mut heads = Vec::new();
        if let Some(known) = devices::get(rows, device)?
            && known.current
            && let Some(person) = known.person
            && let Some(head) = logs::head(rows, &person, Some(served_head.epoch()))?
            && devices::bound_at_seq(rows, &person, head.seq)?.contains(device)
        {
            heads.push(head_of(rows, served_head, &person)?);
        }
        Ok(text::heads_are(req, served_head.proof_context(), &heads))
    }

    /// `dir.lookup`: returns persons' views. Returns fewer than requested when the frame is full or
    /// many logs had to be verified. A person who cannot be served is skipped, without affecting
    /// the persons after them.
    ///
    /// Errors: `too_large` for a single view that fits in no frame; `invalid_request` as for
    /// [`heads`](Self::heads), except at the latest size.
    pub(crate) fn lookup(
        &mut self,
        rows: &StoreReader<'_>,
        req: &Req,
        ask: &Lookup,
        now: Now,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<String, FrameHandlingError> {
        self.served_head(ask.size)?;
        let verified_before = self.verified_entry_count();
        let mut views: Vec<String> = Vec::new();
        let mut companions = Vec::new();
        let mut bytes = FRAME_REST;
        let mut leaves = BTreeMap::new();
        for asked in &ask.persons {
            if !views.is_empty()
                && self.verified_entry_count().saturating_sub(verified_before) > VERIFIED
            {
                break;
            }
            let is_sound = match self.is_log_valid(rows, &asked.person, now, out) {
                Err(FrameHandlingError::Refused(_)) => false,
                met => met?,
            };
            let served_head = self.served_head(ask.size)?;
            let lookup_info = PersonLookupInfo { seq: asked.known_seq, is_sound };
            let view =
                self.person_view(rows, served_head, &asked.person, lookup_info, &mut leaves)?;
            let Some(mut view) = view else { continue };
            if !ask.xwing {
                view.companions.clear();
            }
            let texts = view.companions.iter().chain([&view.text]);
            bytes = texts.fold(bytes, |sum, text| sum.saturating_add(text.len()).saturating_add(1));
            // One view alone may be as large as a page of a roster.
            if bytes > FRAME_BYTES && !views.is_empty() {
                break;
            }
            if bytes > ROSTER_FRAME_BYTES {
                return refuse(Code::TooLarge, "persons");
            }
            views.push(view.text);
            companions.append(&mut view.companions);
        }
        Ok(text::persons(
            req,
            self.served_head(ask.size)?.proof_context(),
            &views,
            ask.xwing.then_some(&companions[..]),
        ))
    }

    /// Checks that the device that signed the request's proof for this connection may read these
    /// persons. A device may read only the person that it belongs or belonged to.
    ///
    /// Errors: `bad_signature`, `forbidden`.
    pub(crate) fn may_read(
        &self,
        rows: &StoreReader<'_>,
        challenge: &Challenge,
        ask: &Lookup,
    ) -> Result<(), FrameHandlingError> {
        let Some(proof) = &ask.proof else { return refuse(Code::Forbidden, "proof") };
        proof.verify(challenge, &self.realm.realm)?;
        let owner = devices::get(rows, &proof.device)?.and_then(|known| known.person);
        if ask.persons.iter().all(|asked| Some(&asked.person) == owner.as_ref()) {
            Ok(())
        } else {
            refuse(Code::Forbidden, "persons")
        }
    }

    fn served_head(&self, size: Option<u64>) -> Result<&ServedTreeHead, Failure> {
        self.epochs.head_at_size(size).ok_or(Failure::invalid("size"))
    }

    /// A person's view at a tree head; none for somebody who cannot be served there.
    fn person_view(
        &self,
        rows: &StoreReader<'_>,
        served: &ServedTreeHead,
        person: &HostedPerson,
        known: PersonLookupInfo,
        leaves: &mut BTreeMap<u64, String>,
    ) -> Result<Option<ServedView>, FrameHandlingError> {
        let key = MapKey::of(person);
        let proof = text::json(&served.map.prove(&key));
        let value = served.map.get(&key);
        if value == Some(tombstone()) {
            let text = format!(
                r#"{{"person":"{person}","log":[],"keys":[],"mapProof":{proof},"tombstone":true}}"#
            );
            return Ok(Some(ServedView { text, companions: Vec::new() }));
        }
        if value.is_none() {
            let text = format!(r#"{{"person":"{person}","log":[],"keys":[],"mapProof":{proof}}}"#);
            return Ok(Some(ServedView { text, companions: Vec::new() }));
        }

        let served_epoch = served.epoch();
        let head = match committed_head(rows, person, served_epoch) {
            // The next tree head will have the tombstone. Until then there is no newer head for the
            // client to adopt.
            Err(FrameHandlingError::Refused(_))
                if Some(served_epoch) == self.epochs.latest().map(ServedTreeHead::epoch) =>
            {
                return Ok(None);
            }
            head => head?,
        };
        if !known.is_sound {
            return Ok(None);
        }

        let mut log = String::new();
        let mut witnesses = Vec::new();
        logs::for_each_committed(rows, person, known.seq, served_epoch, |entry| {
            if !log.is_empty() {
                log.push(',');
            }
            log.push_str(entry.entry);
            if let Some((value, proof)) = entry.witness {
                witnesses.push((entry.seq, entry.first_epoch, value.to_owned(), proof.to_owned()));
            }
        })?;

        let mut epochs_text = String::new();
        for (seq, epoch, value, proof) in witnesses {
            let leaf = match leaves.get(&epoch) {
                Some(leaf) => leaf,
                None => {
                    let (leaf, _) = epochs::get(rows, epoch)?.ok_or(StoreError::Corrupt)?;
                    let proof = self.epochs.proof(leaf, served.sth.size.get());
                    leaves.entry(epoch).or_insert(text::json(&proof.ok_or(StoreError::Corrupt)?))
                }
            };
            epochs_text.push_str(if epochs_text.is_empty() { r#","epochs":["# } else { "," });
            epochs_text.push_str(&format!(
                r#"{{"seq":{seq},"epoch":{leaf},"value":{value},"mapProof":{proof}}}"#
            ));
        }
        if !epochs_text.is_empty() {
            epochs_text.push(']');
        }

        let statements = statements_at(rows, person, head.seq, served_epoch)?;
        let keys: Vec<&str> = statements.iter().map(|stated| stated.text.as_str()).collect();
        let text = format!(
            r#"{{"person":"{person}","log":[{log}],"keys":[{}],"mapProof":{proof}{epochs_text}}}"#,
            keys.join(",")
        );
        Ok(Some(ServedView {
            text,
            companions: statements.into_iter().filter_map(|stated| stated.companion).collect(),
        }))
    }
}

/// Returns the keys statements, as of epoch `at`, of the devices that are bound as of log entry
/// `head`.
pub(super) fn statements_at(
    rows: &StoreReader<'_>,
    person: &HostedPerson,
    head: LogSeq,
    at: u64,
) -> Result<Vec<statements::KeysStatementRow>, StoreError> {
    let mut key_statements = Vec::new();
    for device in devices::bound_at_seq(rows, person, head)? {
        key_statements.extend(statements::latest(rows, &device, Some(at))?);
    }
    Ok(key_statements)
}

/// A person's view and the X-Wing companions of its statements, as JSON.
struct ServedView {
    text: String,
    companions: Vec<String>,
}

/// What is known of a person who is looked up.
#[derive(Clone, Copy)]
struct PersonLookupInfo {
    /// The last entry that the client has.
    seq: Option<u64>,
    /// Their log verifies.
    is_sound: bool,
}

/// The head of a person's log to which an epoch commits.
///
/// Errors: `invalid_request` for a person who has since been erased. Their log is gone, and the
/// client then adopts the latest tree head.
fn committed_head(
    rows: &StoreReader<'_>,
    person: &HostedPerson,
    at: u64,
) -> Result<LogHead, FrameHandlingError> {
    let head = logs::head(rows, person, Some(at))?.ok_or(StoreError::Corrupt)?;
    if logs::is_erased(rows, person)? {
        return refuse(Code::InvalidRequest, "size");
    }
    Ok(head)
}

/// A person's head at a served tree head.
///
/// Errors: as [`committed_head`].
fn head_of(
    rows: &StoreReader<'_>,
    served: &ServedTreeHead,
    person: &HostedPerson,
) -> Result<String, FrameHandlingError> {
    let key = MapKey::of(person);
    let proof = text::json(&served.map.prove(&key));
    let extra_fields = match served.map.get(&key) {
        None => String::new(),
        Some(value) if value == tombstone() => r#","tombstone":true"#.to_owned(),
        Some(_) => {
            let served_epoch = served.epoch();
            let head = committed_head(rows, person, served_epoch)?;
            let keys = statements_at(rows, person, head.seq, served_epoch)?
                .into_iter()
                .map(|stated| stated.hash);
            let value = MapValue::new(head, keys.collect()).map_err(|_| StoreError::Corrupt)?;
            format!(r#","value":{}"#, text::json(&value))
        }
    };
    Ok(format!(r#"{{"person":"{person}","mapProof":{proof}{extra_fields}}}"#))
}
