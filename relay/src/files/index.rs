//! The index of stored files, with their owners and quota usage.
//! Spec: §6.10
//!
//! A reservation costs its sender nothing, so it counts only against the sender's own team or
//! person. Others see only stored bytes, and each segment is checked again before it is written.

use std::collections::{BTreeSet, HashMap};
use std::fmt;

use messaging_core::file::{FileId, Layout};
use messaging_core::ids::{Hash, MachineId};
use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;

use super::FileSettings;
use super::caps::{FileLimitDemand, FileLimitKind};

/// How long an unfinished upload may be idle.
const UNFINISHED_MS: u64 = 24 * 3_600_000;
/// How long an unfinished upload may be idle when another upload needs its space.
const IDLE_MS: u64 = 600_000;
/// Extra time that a file is kept beyond a message's lifetime, because the message is sent after
/// the upload.
const GRACE_MS: u64 = 3_600_000;
/// The minimum size charged for a file, which limits the number of files.
const LEAST_BYTES: u64 = 64 * 1_024;
/// The limits on the number of segments being transferred (and so held in memory): per device, and
/// in total.
const TRANSFERS: (usize, usize) = (12, 128);
/// The limit on one device's unfinished uploads, which take memory even while they are empty.
const UPLOADS: u64 = 1_024;

/// A device in its realm.
pub(crate) type StoredFileOwner = (Hash, MachineId);

/// A file's immutable attributes. Its text form names the folder of the file's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StoredFileKey {
    pub(super) id: FileId,
    pub(super) layout: Layout,
    pub(super) owner: StoredFileOwner,
}

#[derive(Debug)]
pub(super) struct FileIndexEntry {
    pub(super) name: StoredFileKey,
    pub(super) segments: BTreeSet<u32>,
    /// The cost of the stored segments.
    written: u64,
    /// The time of the last write, or `None` once the file is awaiting deletion.
    written_at: Option<Ms>,
}

#[derive(Debug)]
pub(super) struct StoredFileIndex {
    settings: FileSettings,
    files: HashMap<FileId, FileIndexEntry>,
    used: HashMap<StoredFileOwner, u64>,
    total: u64,
    /// The part of `total` that is stored.
    written: u64,
    /// The cost of the segments that are being written.
    writing: u64,
    transfers: Vec<StoredFileOwner>,
}

impl StoredFileKey {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let [id, size, realm, device] = text.split('.').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Self {
            id: FileId::parse(id)?,
            layout: Layout(size.parse().ok()?),
            owner: (realm.parse().ok()?, device.parse().ok()?),
        })
    }

    fn quota_bytes(&self) -> u64 {
        self.layout.0.max(LEAST_BYTES)
    }

    /// Returns a segment's part of the cost.
    fn segment_cost(&self, segment: u32) -> u64 {
        let padding = if segment == 0 { self.quota_bytes() - self.layout.0 } else { 0 };
        self.layout.offset(segment.saturating_add(1)) - self.layout.offset(segment) + padding
    }
}

impl fmt::Display for StoredFileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}.{}", self.id, self.layout.0, self.owner.0, self.owner.1)
    }
}

impl FileIndexEntry {
    /// Returns the first missing segment, or the segment count if none is missing.
    pub(super) fn first_missing_segment(&self) -> u32 {
        (0..).find(|segment| !self.segments.contains(segment)).unwrap_or(0)
    }

    fn is_complete(&self) -> bool {
        self.segments.len() as u64 == u64::from(self.name.layout.segments())
    }

    fn is_live(&self, now: Ms) -> bool {
        self.written_at.is_some_and(|at| {
            now.since(at) < if self.is_complete() { TTL_MS + GRACE_MS } else { UNFINISHED_MS }
        })
    }
}

impl StoredFileIndex {
    pub(super) fn new(settings: &FileSettings) -> Self {
        Self {
            settings: settings.clone(),
            files: HashMap::new(),
            used: HashMap::new(),
            total: 0,
            written: 0,
            writing: 0,
            transfers: Vec::new(),
        }
    }

    pub(super) fn usage(&self) -> (usize, u64) {
        (self.files.len(), self.total)
    }

    /// Finds a file that has not expired.
    pub(super) fn get(&self, id: FileId, now: Ms) -> Option<&FileIndexEntry> {
        self.files.get(&id).filter(|entry| entry.is_live(now))
    }

    /// Reserves space for a new file, unless its id is taken. `free` is the free disk space, if
    /// known. `siblings` are the devices of the owner's person, which share a quota; if it is
    /// `None`, the whole team shares the quota. Returns the demands on all limits, or the one that
    /// is too high.
    pub(super) fn reserve(
        &mut self,
        name: StoredFileKey,
        siblings: Option<&[MachineId]>,
        free: Option<u64>,
        now: Ms,
    ) -> Result<Vec<FileLimitDemand>, FileLimitDemand> {
        if self.files.contains_key(&name.id) {
            return Ok(Vec::new());
        }

        let shares_quota = |(realm, device): &StoredFileOwner| {
            *realm == name.owner.0 && siblings.is_none_or(|all| all.contains(device))
        };
        let unfinished_files = self
            .files
            .values()
            .filter(|file| !file.is_complete() && shares_quota(&file.name.owner));
        let reserved_bytes =
            unfinished_files.clone().map(|entry| entry.name.quota_bytes() - entry.written).sum();
        let upload_count =
            unfinished_files.filter(|entry| entry.name.owner == name.owner).count() as u64;
        let device_bytes = self.used.get(&name.owner).copied().unwrap_or(0);
        let group_bytes =
            self.used.iter().filter(|(owner, _)| shares_quota(owner)).map(|(_, used)| used).sum();

        let needed_bytes = name.quota_bytes();
        let [total, disk] = self.space_demands(free, reserved_bytes, needed_bytes);
        let group_limit_kind =
            if siblings.is_some() { FileLimitKind::Person } else { FileLimitKind::Team };
        let disk_share = if self.settings.team_follows_disk { disk.limit / 2 } else { u64::MAX };
        let demands = [
            FileLimitDemand {
                cap: FileLimitKind::Size,
                limit: self.settings.max_bytes,
                used: 0,
                more: name.layout.0,
            },
            FileLimitDemand {
                cap: FileLimitKind::Device,
                limit: self.settings.device_bytes,
                used: device_bytes,
                more: needed_bytes,
            },
            total,
            disk,
            FileLimitDemand {
                cap: group_limit_kind,
                limit: self.settings.team_bytes.min(disk_share),
                used: group_bytes,
                more: needed_bytes,
            },
            FileLimitDemand {
                cap: FileLimitKind::Uploads,
                limit: UPLOADS,
                used: upload_count,
                more: 1,
            },
        ];
        if let Some(over) = demands.into_iter().find(FileLimitDemand::is_over_limit) {
            return Err(over);
        }

        self.insert(name).written_at = Some(now);
        Ok(demands.into())
    }

    /// Claims the space for a segment until its transfer ends. Returns the claimed bytes.
    pub(super) fn begin_write(
        &mut self,
        name: &StoredFileKey,
        segment: u32,
        free: Option<u64>,
    ) -> Result<u64, FileLimitDemand> {
        let segment_bytes = name.segment_cost(segment);
        if let Some(over) = self
            .space_demands(free, self.writing, segment_bytes)
            .into_iter()
            .find(FileLimitDemand::is_over_limit)
        {
            return Err(over);
        }

        self.writing += segment_bytes;
        Ok(segment_bytes)
    }

    /// Returns the demands on the total and on the disk. `pending` bytes count as if stored.
    fn space_demands(&self, free: Option<u64>, pending: u64, more: u64) -> [FileLimitDemand; 2] {
        let disk_capacity = free.map_or(u64::MAX, |free| free.saturating_add(self.written));
        [(FileLimitKind::Total, self.settings.total_bytes), (FileLimitKind::Disk, disk_capacity)]
            .map(|(cap, limit)| FileLimitDemand { cap, limit, used: self.written + pending, more })
    }

    /// Records a stored segment. A file that was deleted meanwhile is added again as expired.
    pub(super) fn record_stored(&mut self, name: StoredFileKey, segment: u32, now: Ms) {
        let entry = self.insert_segment(name, segment);
        entry.written_at = entry.written_at.map(|_| now);
    }

    /// Records a segment that was found when listing the store.
    pub(super) fn restore_segment(&mut self, name: StoredFileKey, segment: u32, at: Ms) {
        let entry = self.insert_segment(name, segment);
        entry.written_at = entry.written_at.max(Some(at));
    }

    /// Expires the matching files immediately.
    pub(super) fn expire(&mut self, which: impl Fn(&StoredFileKey) -> bool) {
        for entry in self.files.values_mut().filter(|entry| which(&entry.name)) {
            entry.written_at = None;
        }
    }

    /// Expires the uploads that have been idle for too long.
    pub(super) fn expire_idle(&mut self, now: Ms) {
        for entry in self.files.values_mut().filter(|entry| !entry.is_complete()) {
            entry.written_at.take_if(|at| now.since(*at) >= IDLE_MS);
        }
    }

    pub(super) fn expired(&self, now: Ms) -> Vec<(FileId, StoredFileKey)> {
        self.files
            .iter()
            .filter(|(_, entry)| !entry.is_live(now))
            .map(|(id, entry)| (*id, entry.name))
            .collect()
    }

    pub(super) fn owners(&self) -> Vec<StoredFileOwner> {
        self.used.keys().copied().collect()
    }

    pub(super) fn remove(&mut self, id: FileId) {
        let Some(FileIndexEntry { name, written, .. }) = self.files.remove(&id) else { return };
        self.total -= name.quota_bytes();
        self.written -= written;
        if let Some(left) = self
            .used
            .remove(&name.owner)
            .map(|used| used - name.quota_bytes())
            .filter(|left| *left > 0)
        {
            self.used.insert(name.owner, left);
        }
    }

    /// Counts one more segment transfer. Returns `false` if too many are in progress.
    pub(super) fn begin_transfer(&mut self, by: StoredFileOwner) -> bool {
        let has_room = self.transfers.iter().filter(|other| **other == by).count() < TRANSFERS.0
            && self.transfers.len() < TRANSFERS.1;
        if has_room {
            self.transfers.push(by);
        }
        has_room
    }

    /// Returns the demand of one more transfer on the limit for all devices.
    pub(super) fn transfer_demand(&self) -> FileLimitDemand {
        let active_transfers = self.transfers.len() as u64;
        FileLimitDemand {
            cap: FileLimitKind::Transfers,
            limit: TRANSFERS.1 as u64,
            used: active_transfers,
            more: 1,
        }
    }

    pub(super) fn end_transfer(&mut self, by: StoredFileOwner, claimed: u64) {
        self.writing -= claimed;
        if let Some(at) = self.transfers.iter().position(|other| *other == by) {
            self.transfers.swap_remove(at);
        }
    }

    fn insert_segment(&mut self, name: StoredFileKey, segment: u32) -> &mut FileIndexEntry {
        let entry = self.insert(name);
        if entry.segments.insert(segment) {
            let cost = entry.name.segment_cost(segment);
            entry.written += cost;
            self.written += cost;
        }
        self.insert(name)
    }

    fn insert(&mut self, name: StoredFileKey) -> &mut FileIndexEntry {
        self.files.entry(name.id).or_insert_with(|| {
            self.total += name.quota_bytes();
            *self.used.entry(name.owner).or_default() += name.quota_bytes();
            FileIndexEntry { name, segments: BTreeSet::new(), written: 0, written_at: None }
        })
    }
}

#[cfg(test)]
mod tests;
