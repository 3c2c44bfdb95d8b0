//! Decides which of the chats' files this device keeps. The daemon's I/O layer moves the bytes.
//! Spec: §6.10 "Kept files"
//!
//! The decision follows the committed chat messages, so code that deletes one need not know of it.

mod references;

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::consent::{EffectiveChat, Relation};
use messaging_core::file::FileId;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_core::time::{Mono, Ms, Now};
use messaging_ipc::shapes::FileExpiry;
use messaging_store::{PendingEffects, StoreError, StoreReader};

use crate::access::permissions::relation_and_policy;
use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::store::lines::ChatMessageRow;
use crate::store::news;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, FileToKeep};
use references::FileReferences;

/// The least that a file counts for, which limits the number of files.
const MIN_CHARGED_BYTES: u64 = 64 << 10;

const DAY_MS: u64 = 86_400_000;

/// The shortest time between two comparisons with the database.
const CHECK_INTERVAL_MS: u64 = 1_000;

/// The kept files, and the messages that name them.
#[derive(Debug, Default)]
pub(crate) struct KeptFileState {
    /// The size of each file on disk. Nothing is decided until the I/O layer has listed them.
    on_disk: Option<BTreeMap<FileId, u64>>,
    references: FileReferences,
    /// The last list that the I/O layer was given.
    downloads: Vec<FileToKeep>,
    needs_check: bool,
    next_check: Mono,
    /// Increases with each new file, so that views refresh.
    pub(crate) version: u64,
}

impl KeptFileState {
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.needs_check.then_some(self.next_check)
    }

    /// Records files that are on disk, with their sizes.
    pub(crate) fn add(&mut self, files: Vec<(FileId, u64)>) {
        self.on_disk.get_or_insert_default().extend(files);
        self.needs_check = true;
        self.version += 1;
    }

    pub(crate) fn contains(&self, id: FileId) -> bool {
        self.on_disk.as_ref().is_some_and(|files| files.contains_key(&id))
    }

    /// Whether this device is still downloading a file of a message or of a task's result. A file that has
    /// not come for a day has probably been lost, and no longer counts.
    pub(crate) fn is_arriving(&self, message: &Ulid, now: Ms) -> bool {
        self.references.of(message).any(|named| {
            !self.contains(named.file.id)
                && self.downloads.contains(&named.file)
                && now.since(named.filed_at) < DAY_MS
        })
    }

    /// Returns whether a message's files have arrived, or `None` while that is open.
    pub(crate) fn outcome(&self, message: &Ulid, now: Ms) -> Option<bool> {
        let is_decided =
            self.references.of(message).next().is_some() && !self.is_arriving(message, now);
        is_decided.then(|| self.references.of(message).all(|named| self.contains(named.file.id)))
    }

    /// Lists the files of a message that are not kept.
    pub(crate) fn expiring_files(&self, row: &ChatMessageRow, now: Ms) -> Vec<FileExpiry> {
        // A message that took this long was sent again, and its files were uploaded again.
        let was_resent = row.filed_at.since(row.at) > TTL_MS;
        let others = row.files.iter().enumerate().filter(|(_, file)| !self.contains(file.id));
        others
            .map(|(index, _)| {
                let uploaded_at = if was_resent { row.filed_at } else { row.at };
                let mut expiry =
                    FileExpiry { index, at: uploaded_at.plus(TTL_MS), ..FileExpiry::default() };
                expiry.expired = expiry.at <= now;
                expiry
            })
            .collect()
    }
}

impl DaemonEngine {
    /// Starts keeping the chats' files, given the id and size of those that are on disk.
    pub fn start_keeping_files(&mut self, on_disk: Vec<(FileId, u64)>) {
        self.kept_files.add(on_disk);
    }
}

/// Asks for the downloads and deletions that are due after a batch, which `wrote` rows or not.
pub(crate) fn after_batch(
    engine: &mut DaemonEngine,
    view: &StoreReader<'_>,
    now: Now,
    wrote: bool,
    out: &mut PendingEffects<DaemonEffect>,
) {
    let state = &mut engine.kept_files;
    state.needs_check |= wrote && state.on_disk.is_some();
    if state.deadline().is_none_or(|at| at > now.mono) {
        return;
    }

    state.next_check = now.mono.plus(CHECK_INTERVAL_MS);
    state.needs_check = false;
    // An unreadable database deletes nothing. The next write starts over.
    if engine.is_damaged() || compare_with_messages(engine, view, now.wall, out).is_err() {
        engine.kept_files.references = FileReferences::default();
    }
}

/// Like [`KeptFileState::is_arriving`], but also for a message that has come since the last comparison.
pub(crate) fn may_be_arriving(state: &mut KeptFileState, message: &Ulid, now: Now) -> bool {
    if state.needs_check && state.references.of(message).next().is_none() {
        // Only committed messages are compared, so this answer is provisional, and the next one is not.
        state.next_check = now.mono;
        return true;
    }
    state.is_arriving(message, now.wall)
}

/// Records a downloaded file, and tells the agents that wait for one.
pub(crate) fn on_file_kept(
    state: &mut KeptFileState,
    cx: &mut TurnContext<'_, '_>,
    file: (FileId, u64),
) -> Result<(), StoreError> {
    state.add(vec![file]);
    recheck_waiting_agents(cx)
}

fn recheck_waiting_agents(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    for session in news::sessions_awaiting_files(cx.tx)? {
        cx.mark_session_changed(session);
    }
    Ok(())
}

fn compare_with_messages(
    engine: &mut DaemonEngine,
    view: &StoreReader<'_>,
    now: Ms,
    out: &mut PendingEffects<DaemonEffect>,
) -> Result<(), StoreError> {
    let own = engine.own_device_and_person().map(|(_, own)| own);
    let KeptFileState { on_disk: Some(on_disk), references, .. } = &mut engine.kept_files else {
        return Ok(());
    };
    references.refresh(view, own.as_ref())?;
    references
        .all
        .retain(|named| on_disk.contains_key(&named.file.id) || now.since(named.filed_at) < TTL_MS);

    let named: BTreeSet<FileId> = references.all.iter().map(|named| named.file.id).collect();
    for id in on_disk.keys().filter(|id| !named.contains(id)) {
        out.push(DaemonEffect::DeleteKeptFile(*id));
    }
    on_disk.retain(|id, _| named.contains(id));

    let downloads = choose_downloads(engine, view, now)?;
    if downloads != engine.kept_files.downloads {
        engine.kept_files.downloads.clone_from(&downloads);
        out.push(DaemonEffect::KeepFiles(downloads));
    }
    Ok(())
}

/// Lists the missing files that fit the quotas, oldest first. A kept file never makes room for another.
fn choose_downloads(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    now: Ms,
) -> Result<Vec<FileToKeep>, StoreError> {
    let state = &engine.kept_files;
    let mut uncharged = state.on_disk.clone().unwrap_or_default();
    let mut used_by: BTreeMap<&PersonId, u64> = BTreeMap::new();
    for named in &state.references.all {
        if let Some(size) = uncharged.remove(&named.file.id) {
            *used_by.entry(&named.author).or_default() += size.max(MIN_CHARGED_BYTES);
        }
    }

    let limit = engine.config.keep_file_bytes;
    let mut total: u64 = used_by.values().sum();
    let mut accepted_authors = BTreeMap::new();
    let mut downloads = Vec::new();
    for named in state.references.all.iter().filter(|named| !state.contains(named.file.id)) {
        let is_accepted = match accepted_authors.get(&named.author) {
            Some(known) => *known,
            None => accepts_files_from(engine, view, &named.author, now)?,
        };
        accepted_authors.insert(&named.author, is_accepted);

        let charge = named.file.size.max(MIN_CHARGED_BYTES);
        let used = used_by.entry(&named.author).or_default();
        if is_accepted && *used + charge <= limit / 4 && total + charge <= limit {
            *used += charge;
            total += charge;
            downloads.push(named.file);
        }
    }
    Ok(downloads)
}

/// Tells the person of each message with a file that will expire before this device has kept it,
/// because it has no room or has failed for a day. An agent that waits for it then stops waiting.
pub(crate) fn alert_of_unkept(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    recheck_waiting_agents(cx)?;
    let state = &engine.kept_files;
    // The person has chosen to keep none.
    if engine.config.keep_file_bytes == 0 {
        return Ok(());
    }
    for named in state.references.all.iter().filter(|named| !state.contains(named.file.id)) {
        let has_room = state.downloads.contains(&named.file);
        if (has_room && cx.wall().since(named.filed_at) < DAY_MS)
            || !accepts_files_from(engine, cx.tx, &named.author, cx.wall())?
        {
            continue;
        }

        let cause = if has_room {
            "could not be downloaded"
        } else {
            "does not fit into `files.keepBytes`"
        };
        let name = notices::verified_name(&engine.realm, &named.author);
        let text = format!(
            "A file from {name} {cause}, so it expires seven days after it was sent. To keep it, run `messaging read {} --save .`.",
            named.message
        );
        // One alert a day for each person, however many files they send.
        let source = format!("unkept_{}_{}", named.filed_at.0 / DAY_MS, named.author);
        notices::alert(engine, cx, NewAlert::new(source, text, cx.wall()))?;
    }
    Ok(())
}

fn accepts_files_from(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    author: &PersonId,
    now: Ms,
) -> Result<bool, StoreError> {
    let Some((_, own)) = engine.own_device_and_person() else { return Ok(false) };
    let (relation, policy) = relation_and_policy(&engine.realm, view, &own, author, now)?;
    Ok(relation != Relation::Stranger
        && matches!(policy.chat, EffectiveChat::Open | EffectiveChat::Muted))
}
