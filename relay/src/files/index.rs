//! The index of stored files, with their owners and quota usage.
//! Spec: §6.10

use std::collections::{BTreeSet, HashMap};
use std::fmt;

use messaging_core::file::{FileId, Layout};
use messaging_core::ids::{Hash, MachineId};
use messaging_core::limits::TTL_MS;
use messaging_core::time::Ms;

use super::FileSettings;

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

/// A device in its realm.
pub(crate) type Owner = (Hash, MachineId);

/// A file's immutable attributes. Its text form names the folder of the file's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Name {
    pub(super) id: FileId,
    pub(super) layout: Layout,
    pub(super) owner: Owner,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) name: Name,
    pub(super) segments: BTreeSet<u32>,
    /// The time of the last write, or `None` once the file is awaiting deletion.
    written_at: Option<Ms>,
}

/// A limit that a file would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Over {
    pub(super) which: &'static str,
    pub(super) limit: u64,
    pub(super) used: u64,
}

#[derive(Debug)]
pub(super) struct Index {
    settings: FileSettings,
    files: HashMap<FileId, Entry>,
    used: HashMap<Owner, u64>,
    total: u64,
    transfers: Vec<Owner>,
}

impl Name {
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

    fn cost(&self) -> u64 {
        self.layout.0.max(LEAST_BYTES)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}.{}", self.id, self.layout.0, self.owner.0, self.owner.1)
    }
}

impl Entry {
    /// Returns the first missing segment, or the segment count if none is missing.
    pub(super) fn next(&self) -> u32 {
        (0..).find(|segment| !self.segments.contains(segment)).unwrap_or(0)
    }

    fn is_whole(&self) -> bool {
        self.segments.len() as u64 == u64::from(self.name.layout.segments())
    }

    fn is_live(&self, now: Ms) -> bool {
        self.written_at.is_some_and(|at| {
            now.since(at) < if self.is_whole() { TTL_MS + GRACE_MS } else { UNFINISHED_MS }
        })
    }
}

impl Index {
    pub(super) fn new(settings: &FileSettings) -> Self {
        Self {
            settings: settings.clone(),
            files: HashMap::new(),
            used: HashMap::new(),
            total: 0,
            transfers: Vec::new(),
        }
    }

    pub(super) fn usage(&self) -> (usize, u64) {
        (self.files.len(), self.total)
    }

    /// Finds a file that has not expired.
    pub(super) fn get(&self, id: FileId, now: Ms) -> Option<&Entry> {
        self.files.get(&id).filter(|entry| entry.is_live(now))
    }

    /// Reserves space for a new file, unless its id is taken. `free` is the free disk space, if
    /// known. `siblings` are the devices of the owner's person, which share a quota; if it is
    /// `None`, the whole team shares the quota.
    pub(super) fn reserve(
        &mut self,
        name: Name,
        siblings: Option<&[MachineId]>,
        free: Option<u64>,
        now: Ms,
    ) -> Result<(), Over> {
        if self.files.contains_key(&name.id) {
            return Ok(());
        }

        let unfinished = self.files.values().filter(|entry| !entry.is_whole());
        let promised: u64 = unfinished
            .map(|entry| entry.name.layout.0 - entry.name.layout.offset(entry.next()))
            .sum();
        let is_shared = |(realm, device): &Owner| {
            *realm == name.owner.0 && siblings.is_none_or(|all| all.contains(device))
        };
        let shared =
            self.used.iter().filter(|(owner, _)| is_shared(owner)).map(|(_, used)| used).sum();

        for (which, limit, used, more) in [
            ("too_large", self.settings.max_bytes, 0, name.layout.0),
            (
                "device_quota",
                self.settings.device_bytes,
                self.used.get(&name.owner).copied().unwrap_or(0),
                name.cost(),
            ),
            ("total_quota", self.settings.total_bytes, self.total, name.cost()),
            (
                if siblings.is_some() { "person_quota" } else { "team_quota" },
                self.settings.team_bytes,
                shared,
                name.cost(),
            ),
            (
                "no_space",
                free.map_or(u64::MAX, |free| free.saturating_sub(promised)),
                0,
                name.cost(),
            ),
        ] {
            if used.saturating_add(more) > limit {
                return Err(Over { which, limit, used });
            }
        }

        self.insert(name).written_at = Some(now);
        Ok(())
    }

    /// Records a stored segment. A file that was deleted meanwhile is added again as expired.
    pub(super) fn stored(&mut self, name: Name, segment: u32, now: Ms) {
        let entry = self.insert(name);
        entry.segments.insert(segment);
        entry.written_at = entry.written_at.map(|_| now);
    }

    /// Records a segment that was found when listing the store.
    pub(super) fn restore(&mut self, name: Name, segment: u32, at: Ms) {
        let entry = self.insert(name);
        entry.segments.insert(segment);
        entry.written_at = entry.written_at.max(Some(at));
    }

    /// Expires the matching files immediately.
    pub(super) fn expire(&mut self, which: impl Fn(&Name) -> bool) {
        self.files
            .values_mut()
            .filter(|entry| which(&entry.name))
            .for_each(|entry| entry.written_at = None);
    }

    /// Expires the uploads that have been idle for too long.
    pub(super) fn expire_idle(&mut self, now: Ms) {
        for entry in self.files.values_mut().filter(|entry| !entry.is_whole()) {
            entry.written_at.take_if(|at| now.since(*at) >= IDLE_MS);
        }
    }

    pub(super) fn expired(&self, now: Ms) -> Vec<(FileId, Name)> {
        self.files
            .iter()
            .filter(|(_, entry)| !entry.is_live(now))
            .map(|(id, entry)| (*id, entry.name))
            .collect()
    }

    pub(super) fn owners(&self) -> Vec<Owner> {
        self.used.keys().copied().collect()
    }

    pub(super) fn remove(&mut self, id: FileId) {
        let Some(Entry { name, .. }) = self.files.remove(&id) else { return };
        self.total -= name.cost();
        if let Some(left) =
            self.used.remove(&name.owner).map(|used| used - name.cost()).filter(|left| *left > 0)
        {
            self.used.insert(name.owner, left);
        }
    }

    /// Counts one more segment transfer. Returns `false` if too many are in progress.
    pub(super) fn begin_transfer(&mut self, by: Owner) -> bool {
        let has_room = self.transfers.iter().filter(|other| **other == by).count() < TRANSFERS.0
            && self.transfers.len() < TRANSFERS.1;
        if has_room {
            self.transfers.push(by);
        }
        has_room
    }

    pub(super) fn end_transfer(&mut self, by: Owner) {
        if let Some(at) = self.transfers.iter().position(|other| *other == by) {
            self.transfers.swap_remove(at);
        }
    }

    fn insert(&mut self, name: Name) -> &mut Entry {
        self.files.entry(name.id).or_insert_with(|| {
            self.total += name.cost();
            *self.used.entry(name.owner).or_default() += name.cost();
            Entry { name, segments: BTreeSet::new(), written_at: None }
        })
    }
}

#[cfg(test)]
mod tests {
    use messaging_core::file::{Hex, SEGMENT_BYTES};

    use super::*;

    fn name(id: u8, segments: u64, device: u8) -> Name {
        Name {
            id: Hex([id; 16]),
            layout: Layout(segments * SEGMENT_BYTES),
            owner: (Hash::from_bytes(&[0; 32]), MachineId::from_bytes(&[device; 32])),
        }
    }

    #[test]
    fn a_team_or_a_person_cannot_take_all_room_and_idle_uploads_give_theirs_up() {
        let settings =
            FileSettings { team_bytes: 2 * SEGMENT_BYTES, ..FileSettings::beside("x".as_ref()) };
        let mut index = Index::new(&settings);
        let mut refusal = |name, siblings: Option<&[MachineId]>| {
            index.reserve(name, siblings, None, Ms(0)).err().map_or("", |over| over.which)
        };
        let [first, second, third] = [1, 2, 3].map(|number| name(number, 1, number));
        assert_eq!([first, second, third].map(|name| refusal(name, None)), ["", "", "team_quota"]);
        assert_eq!(refusal(third, Some(&[first.owner.1, second.owner.1])), "person_quota");
        assert_eq!(refusal(third, Some(&[first.owner.1])), "");
        assert_eq!(
            refusal(
                Name { owner: (Hash::from_bytes(&[1; 32]), first.owner.1), ..name(4, 2, 1) },
                None
            ),
            ""
        );

        index.stored(first, 0, Ms(0));
        index.expire_idle(Ms(IDLE_MS - 1));
        assert_eq!(index.expired(Ms(IDLE_MS)), []);
        index.expire_idle(Ms(IDLE_MS));
        assert_eq!(index.expired(Ms(IDLE_MS)).len(), 3);
        assert!(index.get(first.id, Ms(IDLE_MS)).is_some());
    }

    #[test]
    fn each_limit_refuses_until_older_files_expire() {
        let [max_bytes, device_bytes, total_bytes] =
            [2, 3, 5].map(|segments| segments * SEGMENT_BYTES);
        let mut index = Index::new(&FileSettings {
            max_bytes,
            device_bytes,
            total_bytes,
            ..FileSettings::beside("x".as_ref())
        });
        let names = [
            name(1, 3, 1),
            name(1, 2, 1),
            name(1, 2, 1),
            name(2, 2, 1),
            name(2, 2, 2),
            name(3, 2, 3),
            name(3, 1, 3),
        ];
        let refusals = names.map(|name| {
            index
                .reserve(name, None, Some(4 * SEGMENT_BYTES), Ms(0))
                .err()
                .map_or("", |over| over.which)
        });
        assert_eq!(refusals, ["too_large", "", "", "device_quota", "", "total_quota", "no_space"]);

        let whole = name(1, 2, 1);
        let unfinished = name(2, 2, 2);
        [(whole, 1), (whole, 0), (unfinished, 1)]
            .into_iter()
            .for_each(|(name, segment)| index.stored(name, segment, Ms(5)));
        assert_eq!(index.expired(Ms(UNFINISHED_MS + 4)), []);
        assert_eq!(index.expired(Ms(TTL_MS + 5)), [(unfinished.id, unfinished)]);
        assert!(index.get(whole.id, Ms(TTL_MS + GRACE_MS + 5)).is_none());
        [whole.id, unfinished.id].into_iter().for_each(|id| index.remove(id));
        assert_eq!((index.usage(), index.owners()), ((0, 0), vec![]));

        // A segment that arrives after its file was deleted is not served, and the next sweep
        // deletes it.
        index.stored(whole, 0, Ms(9));
        assert_eq!(
            (index.expired(Ms(9)), Name::parse(&whole.to_string())),
            (vec![(whole.id, whole)], Some(whole))
        );
    }
}
