//! The realm interface that verifiers use, with implementations for a roster and for a fixed table.
//! Spec: §9 `RealmView`

use alloc::collections::BTreeMap;

use super::{Anchor, RealmKind, Relation};
use crate::ids::{EncKey, Hash, Label, MachineId, PersonId};
use crate::keys::PublicKey;
use crate::roster::{HeadRelation, Role, Roster, RosterHead};

/// The verified state of a realm so far.
///
/// Methods use only local data and never block. A caller that needs newer state must catch up
/// first.
pub trait RealmView {
    /// The kind of realm.
    fn kind(&self) -> RealmKind;

    /// The realm's id.
    fn realm(&self) -> &Hash;

    /// Looks up a current device. Returns `None` if it is unknown or was removed.
    fn device(&self, device: &MachineId) -> Option<DeviceView>;

    /// Returns a current device's decoded public key, or `None` if the device is not current or its
    /// key is not usable.
    fn public_key(&self, device: &MachineId) -> Option<PublicKey>;

    /// Returns the anchor to put in a new envelope.
    fn anchor(&self) -> Anchor;

    /// Compares an anchor with this view.
    fn relate(&self, anchor: &Anchor) -> Relation;

    /// Returns the current device of the same person that replaced a removed one. It inherits the
    /// removed device's pending traffic in both directions. Team devices have no successors,
    /// because a new device is a new member.
    ///
    /// Spec: §5 "The successor rule"
    fn successor(&self, _device: &MachineId) -> Option<MachineId> {
        None
    }
}

/// A current device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceView {
    /// The device's owner.
    pub person: PersonId,
    /// Its name among the person's devices.
    pub label: Label,
    /// The public key to encrypt to, if known.
    pub enc: Option<EncKey>,
    /// The device's role. In a directory realm, every device has the member role.
    pub role: Option<Role>,
}

/// A team as a realm.
#[derive(Clone, Copy, Debug)]
pub struct RosterView<'a> {
    roster: &'a Roster,
    team: Hash,
    head: RosterHead,
}

impl<'a> RosterView<'a> {
    /// Creates a view of a roster. Returns `None` if the team does not exist yet.
    #[must_use]
    pub fn new(roster: &'a Roster) -> Option<Self> {
        Some(Self { roster, team: *roster.team_id()?, head: roster.head()? })
    }
}

impl RealmView for RosterView<'_> {
    fn kind(&self) -> RealmKind {
        RealmKind::Roster
    }

    fn realm(&self) -> &Hash {
        &self.team
    }

    fn device(&self, device: &MachineId) -> Option<DeviceView> {
        let member = self.roster.member(device)?;
        Some(DeviceView {
            person: PersonId::from(&member.person),
            label: member.label.clone(),
            enc: Some(member.enc),
            role: Some(member.role),
        })
    }

    fn public_key(&self, device: &MachineId) -> Option<PublicKey> {
        self.roster.public_key(device).copied()
    }

    fn anchor(&self) -> Anchor {
        Anchor::from(self.head)
    }

    fn relate(&self, anchor: &Anchor) -> Relation {
        let Anchor::Roster { seq, hash } = *anchor else {
            return Relation::OtherKind;
        };
        match self.roster.relation(&RosterHead { seq, hash }) {
            HeadRelation::Ahead => Relation::Ahead,
            HeadRelation::Consistent => Relation::Consistent,
            HeadRelation::Diverged { ours } => Relation::Diverged { ours },
        }
    }
}

/// A realm given as a table of devices and one anchor.
///
/// It has no history other than that anchor, so any older anchor counts as consistent.
#[derive(Clone, Debug)]
pub struct TableView {
    realm: Hash,
    anchor: Anchor,
    devices: BTreeMap<MachineId, (DeviceView, Option<PublicKey>)>,
}

impl TableView {
    /// Creates a view of a realm with these devices. The anchor determines the kind of realm.
    pub fn new(
        realm: Hash,
        anchor: Anchor,
        devices: impl IntoIterator<Item = (MachineId, DeviceView)>,
    ) -> Self {
        let devices = devices
            .into_iter()
            .map(|(device, view)| (device, (view, PublicKey::of(&device))))
            .collect();
        Self { realm, anchor, devices }
    }
}

impl RealmView for TableView {
    fn kind(&self) -> RealmKind {
        self.anchor.kind()
    }

    fn realm(&self) -> &Hash {
        &self.realm
    }

    fn device(&self, device: &MachineId) -> Option<DeviceView> {
        self.devices.get(device).map(|(view, _)| view.clone())
    }

    fn public_key(&self, device: &MachineId) -> Option<PublicKey> {
        self.devices.get(device).and_then(|(_, key)| *key)
    }

    fn anchor(&self) -> Anchor {
        self.anchor
    }

    fn relate(&self, anchor: &Anchor) -> Relation {
        let (ours, theirs) = match (self.anchor, *anchor) {
            (Anchor::Roster { seq, hash }, Anchor::Roster { seq: at, hash: theirs }) => {
                ((seq, hash), (at, theirs))
            }
            (Anchor::Epoch { size, root }, Anchor::Epoch { size: at, root: theirs }) => {
                ((size, root), (at, theirs))
            }
            _ => return Relation::OtherKind,
        };
        if theirs.0 > ours.0 {
            Relation::Ahead
        } else if theirs.0 == ours.0 && theirs.1 != ours.1 {
            Relation::Diverged { ours: ours.1 }
        } else {
            Relation::Consistent
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::SigningKey;
    use crate::roster::{Member, sign_genesis};
    use crate::time::Ms;

    fn device(person: &str) -> DeviceView {
        DeviceView {
            person: PersonId::parse(person).unwrap(),
            label: Label::parse("desk").unwrap(),
            enc: None,
            role: None,
        }
    }

    fn hash(byte: u8) -> Hash {
        Hash::from_bytes(&[byte; 32])
    }

    #[test]
    fn a_roster_is_a_realm() {
        let key = SigningKey::from_seed(&[1; 32]);
        let founder = Member {
            machine: *key.machine(),
            enc: EncKey::from_bytes(&[9; 32]),
            person: "alice".parse().unwrap(),
            role: Role::Admin,
            label: "laptop".parse().unwrap(),
        };
        let genesis = sign_genesis(&"demo".parse().unwrap(), &founder, Ms(1_000), &key).unwrap();
        let roster = Roster::from_entries([&genesis]).unwrap();
        assert!(RosterView::new(&Roster::new()).is_none());

        let view = RosterView::new(&roster).unwrap();
        let team = *roster.team_id().unwrap();
        assert_eq!(view.kind(), RealmKind::Roster);
        assert_eq!(*view.realm(), team);
        let seen = view.device(key.machine()).unwrap();
        assert_eq!(seen.person.as_str(), "alice");
        assert_eq!(seen.label, founder.label);
        assert_eq!((seen.enc, seen.role), (Some(founder.enc), Some(Role::Admin)));
        assert_eq!(view.public_key(key.machine()), PublicKey::of(key.machine()));
        let stranger = SigningKey::from_seed(&[2; 32]);
        assert_eq!(view.device(stranger.machine()), None);
        assert_eq!(view.public_key(stranger.machine()), None);

        assert_eq!(view.anchor(), Anchor::Roster { seq: 0, hash: team });
        for (anchor, expected) in [
            (view.anchor(), Relation::Consistent),
            (Anchor::Roster { seq: 1, hash: team }, Relation::Ahead),
            (Anchor::Roster { seq: 0, hash: hash(1) }, Relation::Diverged { ours: team }),
            (Anchor::Epoch { size: 1, root: team }, Relation::OtherKind),
        ] {
            assert_eq!(view.relate(&anchor), expected, "{anchor:?}");
        }
    }

    #[test]
    fn a_table_is_a_realm_of_its_anchors_kind() {
        let key = SigningKey::from_seed(&[1; 32]);
        let unusable = MachineId::from_bytes(&[0; 32]);
        let anchor = Anchor::Epoch { size: 5, root: hash(5) };
        let devices = [(*key.machine(), device("alice")), (unusable, device("bob"))];
        let view = TableView::new(hash(7), anchor, devices);
        assert_eq!(view.kind(), RealmKind::Directory);
        assert_eq!(view.device(key.machine()), Some(device("alice")));
        assert!(view.public_key(key.machine()).is_some());
        assert!(view.device(&unusable).is_some());
        assert_eq!(view.public_key(&unusable), None, "listed, but nothing verifies under it");
        for (anchor, expected) in [
            (anchor, Relation::Consistent),
            (Anchor::Epoch { size: 4, root: hash(4) }, Relation::Consistent),
            (Anchor::Epoch { size: 6, root: hash(5) }, Relation::Ahead),
            (Anchor::Epoch { size: 5, root: hash(6) }, Relation::Diverged { ours: hash(5) }),
            (Anchor::Roster { seq: 5, hash: hash(5) }, Relation::OtherKind),
        ] {
            assert_eq!(view.relate(&anchor), expected, "{anchor:?}");
        }
    }
}
