//! Replies and pushes of a key directory, as a client reads them.
//! Spec: §7 "Directory frames", §15.10

use messaging_core::bounded::{List, Str};
use messaging_core::directory::{EpochProof, KeyRotation, Path, TreeHead};
use messaging_core::ids::{Email, HostedPerson, Req, RosterPerson};
use messaging_core::json::Misshape;
use messaging_core::limits::{DIR_LOOKUP_PERSONS, DIR_SEARCH_RESULTS};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::text::json as print;
use crate::frame::{Named, shape_error};

/// A reply or push from a directory.
#[derive(Clone, Debug, PartialEq)]
pub enum DirReply {
    /// `welcome`: the `hello` of a hosted device was accepted.
    Welcome {
        /// The latest tree head.
        sth: TreeHead,
        /// Whether the relay stores X-Wing companions. Spec: §15.4
        xwing: bool,
    },
    /// `dir.sthIs`.
    SthIs(Box<SthIs>),
    /// `dir.persons`: persons' views (logs, keys and proofs), unparsed.
    Persons(PersonsAt),
    /// `dir.headsAre`: persons' committed map values, unparsed.
    HeadsAre(PersonsAt),
    /// `dir.resolved`.
    Resolved {
        /// The request.
        req: Req,
        /// The persons found.
        persons: Vec<Found>,
    },
    /// `dir.ok`.
    Ok(Done),
    /// `dir.changed`: watched persons changed.
    Changed(ChangedPersons),
    /// `dir.unbound`: this device was removed, and the connection ends.
    Unbound {
        /// The signed removal, raw.
        entry: Value,
        /// The tree head that commits it.
        sth: TreeHead,
    },
}

/// A tree head and the requested proofs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SthIs {
    /// The request.
    pub req: Req,
    /// The tree head.
    pub sth: TreeHead,
    /// Its last leaf.
    pub head: EpochProof,
    /// The consistency proof from the requested size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Path>,
    /// The requested epoch's leaf and proof.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<EpochProof>,
    /// The latest rotation of the epoch key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation: Option<KeyRotation>,
    /// All rotations, oldest first, if there was more than one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotations: Option<List<KeyRotation, 2, 64>>,
}

impl SthIs {
    /// Every rotation that the directory names, oldest first.
    #[must_use]
    pub fn all_rotations(&self) -> &[KeyRotation] {
        match (&self.rotations, &self.rotation) {
            (Some(all), _) => all,
            (None, Some(latest)) => std::slice::from_ref(latest),
            (None, None) => &[],
        }
    }
}

/// Persons at a tree head. If there are fewer than requested, request the rest again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PersonsAt {
    /// The request.
    pub req: Req,
    /// The tree head.
    pub sth: TreeHead,
    /// Its last leaf.
    pub head: EpochProof,
    /// Views or heads, raw.
    pub persons: List<Value, 0, DIR_LOOKUP_PERSONS>,
    /// The X-Wing companions of the views' marked statements, unchecked, if the lookup asked for them. Spec: §15.4
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub xwing: Value,
}

/// A person found by a lookup or search.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The person.
    pub person: HostedPerson,
    /// Their handle.
    pub handle: RosterPerson,
    /// Their name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Str<1, 200>>,
    /// Their address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<Email>,
    /// Their organisation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org: Option<String>,
}

impl std::fmt::Debug for Found {
    // Do not print the person's name and address.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Found({})", self.person)
    }
}

/// The confirmation of a successful request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The request.
    pub req: Req,
    /// The person whose device was bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<HostedPerson>,
    /// The number of the entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seq: Option<u64>,
    /// The current tree head, which does not commit the change yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sth: Option<TreeHead>,
}

/// The watched persons who changed in an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedPersons {
    /// The persons, at least one.
    pub persons: Vec<HostedPerson>,
    /// The tree head of that epoch.
    pub sth: TreeHead,
}

/// The names of the replies and pushes, for metrics.
pub const NAMES: [&str; 7] = [
    "dir.sthIs",
    "dir.persons",
    "dir.headsAre",
    "dir.resolved",
    "dir.ok",
    "dir.changed",
    "dir.unbound",
];

impl DirReply {
    /// Returns the frame's name if it is a directory reply or push. That includes a `welcome` with
    /// a tree head.
    pub(crate) fn name(frame: &Named) -> Option<&'static str> {
        if frame.t == "welcome" && frame.has("sth") {
            return Some("welcome");
        }
        NAMES.into_iter().find(|name| *name == frame.t)
    }

    /// The frame's name.
    #[must_use]
    pub fn t(&self) -> &'static str {
        match self {
            Self::Welcome { .. } => "welcome",
            Self::SthIs(_) => "dir.sthIs",
            Self::Persons(_) => "dir.persons",
            Self::HeadsAre(_) => "dir.headsAre",
            Self::Resolved { .. } => "dir.resolved",
            Self::Ok(_) => "dir.ok",
            Self::Changed(_) => "dir.changed",
            Self::Unbound { .. } => "dir.unbound",
        }
    }

    /// The request that this answers; a push has none.
    #[must_use]
    pub fn req(&self) -> Option<&Req> {
        match self {
            Self::SthIs(reply) => Some(&reply.req),
            Self::Persons(reply) | Self::HeadsAre(reply) => Some(&reply.req),
            Self::Resolved { req, .. } => Some(req),
            Self::Ok(reply) => Some(&reply.req),
            Self::Welcome { .. } | Self::Changed(_) | Self::Unbound { .. } => None,
        }
    }

    /// Parses a frame whose name is a directory reply or push.
    pub(crate) fn read(frame: &mut Named) -> Result<Self, Misshape> {
        #[derive(Deserialize)]
        struct Sth {
            sth: TreeHead,
        }
        match frame.t.as_str() {
            "welcome" => {
                #[derive(Deserialize)]
                struct Members {
                    sth: TreeHead,
                    #[serde(default)]
                    xwing: bool,
                }
                frame.decode().map(|Members { sth, xwing }| Self::Welcome { sth, xwing })
            }
            "dir.sthIs" => frame.decode().map(|is| Self::SthIs(Box::new(is))),
            "dir.persons" => frame.decode().map(Self::Persons),
            "dir.headsAre" => frame.decode().map(Self::HeadsAre),
            "dir.resolved" => {
                #[derive(Deserialize)]
                struct Members {
                    req: Req,
                    persons: List<Found, 0, DIR_SEARCH_RESULTS>,
                }
                let Members { req, persons } = frame.decode()?;
                Ok(Self::Resolved { req, persons: persons.into_vec() })
            }
            "dir.ok" => frame.decode().map(Self::Ok),
            "dir.changed" => match frame.decode::<ChangedPersons>()? {
                moved if moved.persons.is_empty() => Err(shape_error("persons")),
                moved => Ok(Self::Changed(moved)),
            },
            "dir.unbound" => {
                let entry = frame.take_object("entry")?;
                let Sth { sth } = frame.decode()?;
                Ok(Self::Unbound { entry, sth })
            }
            _ => Err(shape_error("t")),
        }
    }

    /// The frame as text.
    pub(crate) fn print(&self) -> String {
        let mut frame = match self {
            Self::Welcome { sth, xwing: false } => json!({"sth": sth}),
            Self::Welcome { sth, xwing: true } => json!({"sth": sth, "xwing": true}),
            Self::SthIs(reply) => json!(reply),
            Self::Persons(reply) | Self::HeadsAre(reply) => json!(reply),
            Self::Resolved { req, persons } => json!({"req": req, "persons": persons}),
            Self::Ok(reply) => json!(reply),
            Self::Changed(reply) => json!(reply),
            Self::Unbound { entry, sth } => json!({"entry": entry, "sth": sth}),
        };
        if let Some(members) = frame.as_object_mut() {
            members.insert("t".to_owned(), json!(self.t()));
        }
        print(&frame)
    }
}

#[cfg(test)]
mod tests {
    use super::super::text::{self, At, Proofs};
    use super::*;
    use crate::RelayFrame;
    use messaging_core::directory::testing::{Realm, key};
    use messaging_core::limits::FRAME_BYTES;

    fn read(text: &str) -> DirReply {
        match RelayFrame::parse(text.as_bytes(), FRAME_BYTES) {
            Ok(RelayFrame::Directory(reply)) => {
                let printed: Value = serde_json::from_str(&reply.print()).unwrap();
                assert_eq!(printed, serde_json::from_str::<Value>(text).unwrap());
                *reply
            }
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn directory_replies_round_trip() {
        let mut realm = Realm::new();
        realm.bind("alice", 1);
        realm.epoch();
        let sth = realm.epoch();
        let head = realm.head();
        let alice = realm.person("alice");
        let req = Req::parse("r").unwrap();
        let sth_text = text::json(&sth);
        let head_text = text::json(&head);
        let at = At { sth: &sth_text, head: &head_text };

        assert_eq!(
            read(&text::welcome(&sth_text)),
            DirReply::Welcome { sth: sth.clone(), xwing: true }
        );

        let rotation = |size, a, b| KeyRotation::sign(&realm.id(), size, &key(a), &key(b)).unwrap();
        let rotations = [rotation(1, 200, 201), rotation(2, 201, 202)];
        let consistency = realm.consistency(1);
        for count in 0..=2 {
            let rotations = &rotations[..count];
            let proofs = Proofs { consistency: Some(&consistency), epoch: Some(&head), rotations };
            let DirReply::SthIs(is) = read(&text::sth_is(&req, at, &proofs)) else {
                panic!("sthIs")
            };
            assert_eq!((&is.sth, &is.head, is.all_rotations()), (&sth, &head, rotations));
            assert_eq!((is.consistency, is.epoch), (Some(consistency.clone()), Some(head.clone())));
        }

        let view = realm.view("alice", None).to_value().unwrap();
        let DirReply::Persons(persons) = read(&text::persons(&req, at, &[text::json(&view)], None))
        else {
            panic!("persons")
        };
        assert_eq!(&*persons.persons, [view]);
        assert!(matches!(read(&text::heads_are(&req, at, &[])), DirReply::HeadsAre(_)));

        let found = Found {
            person: alice.clone(),
            handle: "alice".parse().unwrap(),
            name: Some(Str::new("Alice \"A\"").unwrap()),
            email: None,
            org: Some("domain:example.org".into()),
        };
        let resolved = read(&text::resolved(&req, std::slice::from_ref(&found)));
        assert_eq!(resolved, DirReply::Resolved { req: req.clone(), persons: vec![found] });

        let ok = read(&text::ok(&req, Some(&alice), Some(3), Some(&sth_text)));
        let expected =
            Done { req, person: Some(alice.clone()), seq: Some(3), sth: Some(sth.clone()) };
        assert_eq!(ok, DirReply::Ok(expected));
        let changed = read(&text::changed(&[&alice], &sth_text));
        assert_eq!(
            changed,
            DirReply::Changed(ChangedPersons { persons: vec![alice], sth: sth.clone() })
        );
        let entry = json!({"op": "unbind"});
        let unbound = read(&text::unbound(&entry.to_string(), &sth_text));
        assert_eq!(unbound, DirReply::Unbound { entry, sth });
    }
}
