//! Serializes replies and pushes in one pass. A tree head and its last leaf are serialized once per
//! epoch, and entries and views are copied as stored.
//! Spec: §15.10

use messaging_core::directory::{EpochProof, KeyRotation, Path};
use messaging_core::ids::{HostedPerson, Req};
use serde::Serialize;

use super::Found;
use crate::text::Frame;

/// A tree head's canonical text, and that of its last leaf with its path.
#[derive(Clone, Copy, Debug)]
pub struct At<'a> {
    /// The tree head.
    pub sth: &'a str,
    /// The last leaf.
    pub head: &'a str,
}

/// The proofs that `dir.sthIs` carries with the head.
#[derive(Clone, Copy, Debug, Default)]
pub struct Proofs<'a> {
    /// The consistency proof from the requested size.
    pub consistency: Option<&'a Path>,
    /// The requested epoch's leaf and proof.
    pub epoch: Option<&'a EpochProof>,
    /// The rotations applied at the head, oldest first.
    pub rotations: &'a [KeyRotation],
}

/// `welcome` of a hosted device, by a relay that stores X-Wing companions.
#[must_use]
pub fn welcome(sth: &str) -> String {
    Frame::with_capacity("welcome", sth.len())
        .with_raw_json("sth", sth)
        .with_raw_json("xwing", "true")
        .finish()
}

/// `dir.sthIs`.
#[must_use]
pub fn sth_is(req: &Req, at: At<'_>, proofs: &Proofs<'_>) -> String {
    let mut frame = frame_with_tree_head("dir.sthIs", req, at, 0);
    if let Some(consistency) = proofs.consistency {
        frame = frame.with_serialized("consistency", consistency);
    }
    if let Some(epoch) = proofs.epoch {
        frame = frame.with_serialized("epoch", epoch);
    }
    if let Some(latest) = proofs.rotations.last() {
        frame = frame.with_serialized("rotation", latest);
    }
    if proofs.rotations.len() > 1 {
        frame = frame.with_serialized("rotations", proofs.rotations);
    }
    frame.finish()
}

/// `dir.persons`, from serialized views and, if the lookup asked for them, companions.
#[must_use]
pub fn persons(req: &Req, at: At<'_>, views: &[String], companions: Option<&[String]>) -> String {
    let frame = person_list_frame("dir.persons", req, at, views);
    match companions {
        Some(companions) => {
            frame.with_raw_json("xwing", &format!("[{}]", companions.join(","))).finish()
        }
        None => frame.finish(),
    }
}

/// `dir.headsAre`, from serialized heads.
#[must_use]
pub fn heads_are(req: &Req, at: At<'_>, heads: &[String]) -> String {
    person_list_frame("dir.headsAre", req, at, heads).finish()
}

/// `dir.resolved`.
#[must_use]
pub fn resolved(req: &Req, persons: &[Found]) -> String {
    Frame::new("dir.resolved").id("req", req).with_serialized("persons", persons).finish()
}

/// `dir.ok`. After a change it carries the current tree head, which does not commit the change yet.
#[must_use]
pub fn ok(req: &Req, person: Option<&HostedPerson>, seq: Option<u64>, sth: Option<&str>) -> String {
    let mut frame = Frame::new("dir.ok").id("req", req).with_optional_id("person", person);
    if let Some(seq) = seq {
        frame = frame.with_int("seq", seq);
    }
    match sth {
        Some(sth) => frame.with_raw_json("sth", sth).finish(),
        None => frame.finish(),
    }
}

/// `dir.changed`: the epoch of this tree head changed watched persons.
#[must_use]
pub fn changed(persons: &[&HostedPerson], sth: &str) -> String {
    Frame::new("dir.changed").with_serialized("persons", persons).with_raw_json("sth", sth).finish()
}

/// `dir.unbound`: a device's own removal, and the tree head that commits it.
#[must_use]
pub fn unbound(entry: &str, sth: &str) -> String {
    let size = entry.len().saturating_add(sth.len());
    Frame::with_capacity("dir.unbound", size)
        .with_raw_json("entry", entry)
        .with_raw_json("sth", sth)
        .finish()
}

fn frame_with_tree_head(t: &'static str, req: &Req, at: At<'_>, more: usize) -> Frame {
    let size = at.sth.len().saturating_add(at.head.len()).saturating_add(more);
    Frame::with_capacity(t, size)
        .id("req", req)
        .with_raw_json("sth", at.sth)
        .with_raw_json("head", at.head)
}

fn person_list_frame(t: &'static str, req: &Req, at: At<'_>, items: &[String]) -> Frame {
    let list = format!("[{}]", items.join(","));
    frame_with_tree_head(t, req, at, list.len()).with_raw_json("persons", &list)
}

/// Serializes one of this project's types to JSON.
#[must_use]
pub fn json(value: &(impl Serialize + ?Sized)) -> String {
    // Our types have string keys and finite numbers only: they always print.
    serde_json::to_string(value).unwrap_or_else(|_| "null".to_owned())
}
