//! A receiver's verified view of a realm: its devices and its history.
//! Spec: §5 "Realm and anchor", §9 `RealmView`
//!
//! There are two kinds of realm. A *roster realm* is a team, defined by its
//! [`Roster`](crate::roster::Roster). A *directory realm* is a key directory, defined by its log of
//! epochs. Envelope verification uses [`RealmView`] to abstract over both.

mod anchor;
mod directory;
mod view;

pub use anchor::{Anchor, RealmKind, Relation};
pub use directory::DirectoryView;
pub use view::{DeviceView, RealmView, RosterView, TableView};
