//! Requests to a key directory.
//! Spec: §7 "Directory frames", §15.10

use std::collections::BTreeSet;

use messaging_core::bounded::{List, Str};
use messaging_core::ids::{Email, HostedPerson, MachineId, Req, RosterPerson, SessionName, Ulid};
use messaging_core::json::Misshape;
use messaging_core::limits::{
    DEVICES_PER_PERSON, DIR_LOOKUP_PERSONS, DIR_SEARCH_RESULTS, WATCH_PERSONS,
};
use messaging_core::relay_auth::DirReadProof;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::frame::{Named, shape_error};

/// A request, and the id that its reply echoes.
#[derive(Clone, Debug, PartialEq)]
pub struct DirRequest {
    /// Echoed by the reply.
    pub req: Req,
    /// The request's content.
    pub ask: DirAsk,
}

/// The requests that a directory supports.
#[derive(Clone, Debug, PartialEq)]
pub enum DirAsk {
    /// `dir.bind`: the first binding of this device, before `hello`. Checked only to be an object.
    Bind(Value),
    /// `dir.append`: another entry for this person's log. Checked only to be an object.
    Append(Value),
    /// `dir.keys`: this device's next keys statement.
    Keys {
        /// The statement. Checked only to be an object.
        stmt: Value,
        /// The X-Wing companion of a marked statement, unchecked. Spec: §15.4
        xwing: Option<Value>,
    },
    /// `dir.sth`: a tree head.
    Sth(SthAsk),
    /// `dir.lookup`: persons with their logs.
    Lookup(Lookup),
    /// `dir.heads`: the values that the directory's Merkle map commits to for persons.
    Heads(HeadsAsk),
    /// `dir.device`: the owner of a device, before `hello`.
    Device(MachineId),
    /// `dir.resolve`: persons with a given handle or email address.
    Resolve(Resolve),
    /// `dir.search`: persons in the requester's organisation.
    Search(Search),
    /// `dir.watch`: the persons to watch for changes. Replaces the previous list.
    Watch(BTreeSet<HostedPerson>),
    /// `presence.watch`: the persons to watch for presence. Replaces the previous list.
    WatchPresence(BTreeSet<HostedPerson>),
    /// `dir.erase`: erase this device's person.
    Erase {
        /// The removal entry of each device. Checked only to be objects.
        entries: Vec<Value>,
        /// An account service token proving that the person made the request.
        token: String,
    },
    /// `dir.discoverable`: whether persons outside the organisation find this one by their address.
    Discoverable(bool),
    /// `wake.arm`: a ticket with which this device's host may be woken.
    Arm(Box<Arm>),
    /// `wake.disarm`: forget the ticket.
    Disarm,
}

/// A request for a tree head and proofs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SthAsk {
    /// The size; absent for the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The size from which consistency is to be proven.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// An epoch whose leaf is wanted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
}

/// Persons whose logs are wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lookup {
    /// The persons, without duplicates.
    pub persons: List<Asked, 1, DIR_LOOKUP_PERSONS>,
    /// At the tree head of this size; absent for the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// Proof of the requesting device, needed before `hello`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<DirReadProof>,
    /// Whether the client wants the X-Wing companions of marked statements. Spec: §15.4
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub xwing: bool,
}

/// One person of a lookup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Asked {
    /// The person.
    pub person: HostedPerson,
    /// The sequence number of the last log entry that the client already has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_seq: Option<u64>,
}

/// Persons whose heads are wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadsAsk {
    /// The persons, without duplicates.
    pub persons: List<HostedPerson, 1, DIR_LOOKUP_PERSONS>,
    /// At the tree head of this size; absent for the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
}

/// How to look up a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolve {
    /// By their handle, within the requester's organisation.
    Handle(RosterPerson),
    /// By their address, in lower case.
    Email(Email),
}

/// A search within the requester's organisation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// The start of a name, a handle or an address.
    pub query: Str<1, 64>,
    /// The maximum number of results.
    pub limit: u64,
}

/// A wake ticket. It is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arm {
    /// The wake endpoint of this device's host.
    pub url: Str<1, 2_048>,
    /// The ticket.
    pub ticket: Str<1, 4_096>,
    /// The sessions for which mail from this device's own person may wake the host.
    pub agents: List<SessionName, 0, 64>,
    /// The requests whose updates may wake it.
    pub awaiting: List<Ulid, 0, 500>,
}

impl std::fmt::Debug for Arm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Arm")
    }
}

/// The names of the requests, for metrics.
pub const NAMES: [&str; 15] = [
    "dir.bind",
    "dir.append",
    "dir.keys",
    "dir.sth",
    "dir.lookup",
    "dir.heads",
    "dir.device",
    "dir.resolve",
    "dir.search",
    "dir.watch",
    "presence.watch",
    "dir.erase",
    "dir.discoverable",
    "wake.arm",
    "wake.disarm",
];

impl DirRequest {
    /// Returns the frame's name if it is a directory request.
    pub(crate) fn name(t: &str) -> Option<&'static str> {
        NAMES.into_iter().find(|name| *name == t)
    }

    /// Parses a frame whose name is a directory request.
    pub(crate) fn read(frame: &mut Named) -> Result<Self, Misshape> {
        #[derive(Deserialize)]
        struct Id {
            req: Req,
        }
        let ask = DirAsk::read(frame)?;
        let Id { req } = frame.decode()?;
        Ok(Self { req, ask })
    }

    /// The frame's members.
    pub(crate) fn to_value(&self) -> Value {
        let mut frame = match &self.ask {
            DirAsk::Bind(entry) | DirAsk::Append(entry) => json!({"entry": entry}),
            DirAsk::Keys { stmt, xwing: None } => json!({"stmt": stmt}),
            DirAsk::Keys { stmt, xwing: Some(xwing) } => json!({"stmt": stmt, "xwing": xwing}),
            DirAsk::Sth(ask) => json!(ask),
            DirAsk::Lookup(ask) => json!(ask),
            DirAsk::Heads(ask) => json!(ask),
            DirAsk::Device(device) => json!({"device": device}),
            DirAsk::Resolve(Resolve::Handle(handle)) => json!({"handle": handle}),
            DirAsk::Resolve(Resolve::Email(email)) => json!({"email": email}),
            DirAsk::Search(ask) => json!(ask),
            DirAsk::Watch(persons) | DirAsk::WatchPresence(persons) => json!({"persons": persons}),
            DirAsk::Erase { entries, token } => json!({"entries": entries, "token": token}),
            DirAsk::Discoverable(discoverable) => json!({"discoverable": discoverable}),
            DirAsk::Arm(arm) => json!(arm),
            DirAsk::Disarm => json!({}),
        };
        if let Some(members) = frame.as_object_mut() {
            members.insert("t".to_owned(), json!(self.ask.t()));
            members.insert("req".to_owned(), json!(self.req));
        }
        frame
    }
}

impl DirAsk {
    /// The frame's name.
    #[must_use]
    pub fn t(&self) -> &'static str {
        match self {
            Self::Bind(_) => "dir.bind",
            Self::Append(_) => "dir.append",
            Self::Keys { .. } => "dir.keys",
            Self::Sth(_) => "dir.sth",
            Self::Lookup(_) => "dir.lookup",
            Self::Heads(_) => "dir.heads",
            Self::Device(_) => "dir.device",
            Self::Resolve(_) => "dir.resolve",
            Self::Search(_) => "dir.search",
            Self::Watch(_) => "dir.watch",
            Self::WatchPresence(_) => "presence.watch",
            Self::Erase { .. } => "dir.erase",
            Self::Discoverable(_) => "dir.discoverable",
            Self::Arm(_) => "wake.arm",
            Self::Disarm => "wake.disarm",
        }
    }

    fn read(frame: &mut Named) -> Result<Self, Misshape> {
        match frame.t.as_str() {
            "dir.bind" => frame.take_object("entry").map(Self::Bind),
            "dir.append" => frame.take_object("entry").map(Self::Append),
            "dir.keys" => Ok(Self::Keys {
                stmt: frame.take_object("stmt")?,
                xwing: frame.take_object("xwing").ok(),
            }),
            "dir.sth" => frame.decode().map(Self::Sth),
            "dir.lookup" => {
                let lookup: Lookup = frame.decode()?;
                require_distinct(lookup.persons.iter().map(|asked| &asked.person))?;
                Ok(Self::Lookup(lookup))
            }
            "dir.heads" => {
                let heads: HeadsAsk = frame.decode()?;
                require_distinct(&heads.persons)?;
                Ok(Self::Heads(heads))
            }
            "dir.device" => {
                #[derive(Deserialize)]
                struct Members {
                    device: MachineId,
                }
                frame.decode().map(|Members { device }| Self::Device(device))
            }
            "dir.resolve" => parse_resolve(frame).map(Self::Resolve),
            "dir.search" => {
                let search: Search = frame.decode()?;
                let max_results = DIR_SEARCH_RESULTS as u64;
                if (1..=max_results).contains(&search.limit) {
                    Ok(Self::Search(search))
                } else {
                    Err(shape_error("limit"))
                }
            }
            "dir.watch" => parse_persons(frame).map(Self::Watch),
            "presence.watch" => parse_persons(frame).map(Self::WatchPresence),
            "dir.erase" => parse_erase(frame),
            "dir.discoverable" => {
                #[derive(Deserialize)]
                struct Members {
                    discoverable: bool,
                }
                frame.decode().map(|Members { discoverable }| Self::Discoverable(discoverable))
            }
            "wake.arm" => frame.decode().map(|arm| Self::Arm(Box::new(arm))),
            "wake.disarm" => Ok(Self::Disarm),
            _ => Err(shape_error("t")),
        }
    }
}

fn require_distinct<'a>(
    persons: impl IntoIterator<Item = &'a HostedPerson>,
) -> Result<(), Misshape> {
    let mut seen = BTreeSet::new();
    if persons.into_iter().all(|person| seen.insert(person)) {
        Ok(())
    } else {
        Err(shape_error("persons"))
    }
}

fn parse_persons(frame: &Named) -> Result<BTreeSet<HostedPerson>, Misshape> {
    #[derive(Deserialize)]
    struct Members {
        persons: List<HostedPerson, 0, WATCH_PERSONS>,
    }
    let Members { persons } = frame.decode()?;
    Ok(persons.into_vec().into_iter().collect())
}

fn parse_resolve(frame: &Named) -> Result<Resolve, Misshape> {
    #[derive(Deserialize)]
    struct Members {
        handle: Option<RosterPerson>,
        email: Option<Email>,
    }
    match frame.decode()? {
        Members { handle: Some(handle), email: None } => Ok(Resolve::Handle(handle)),
        Members { handle: None, email: Some(email) }
            if !email.as_str().bytes().any(|byte| byte.is_ascii_uppercase()) =>
        {
            Ok(Resolve::Email(email))
        }
        _ => Err(shape_error("email")),
    }
}

fn parse_erase(frame: &mut Named) -> Result<DirAsk, Misshape> {
    #[derive(Deserialize)]
    struct Members {
        token: String,
    }
    let raw_entries = frame.object.as_object_mut().and_then(|members| members.remove("entries"));
    let entries = match raw_entries {
        Some(Value::Array(entries))
            if (1..=DEVICES_PER_PERSON).contains(&entries.len())
                && entries.iter().all(Value::is_object) =>
        {
            entries
        }
        _ => return Err(shape_error("entries")),
    };
    let Members { token } = frame.decode()?;
    Ok(DirAsk::Erase { entries, token })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientFrame, FrameError};
    use messaging_core::limits::FRAME_BYTES;

    const ID: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
    const ULID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    const ALICE: &str = "p_aaaaaaaaaaaaaaaaaaaaaaaaaa";
    const BOB: &str = "p_bbbbbbbbbbbbbbbbbbbbbbbbbb";

    fn parse(value: &Value) -> Result<ClientFrame, FrameError> {
        ClientFrame::parse(value.to_string().as_bytes(), FRAME_BYTES)
    }

    #[test]
    fn directory_request_shapes_match_the_specification() {
        let proof = json!({"device": ID, "sig": "A".repeat(86)});
        for value in [
            json!({"t": "dir.bind", "req": "r", "entry": {"op": "bind"}}),
            json!({"t": "dir.append", "req": "r", "entry": {"op": "attest"}}),
            json!({"t": "dir.keys", "req": "r", "stmt": {"seq": 1}}),
            json!({"t": "dir.sth", "req": "r"}),
            json!({"t": "dir.sth", "req": "r", "size": 4, "from": 2, "epoch": 0}),
            json!({"t": "dir.lookup", "req": "r", "persons": [{"person": ALICE}, {"person": BOB, "knownSeq": 0}], "size": 2}),
            json!({"t": "dir.lookup", "req": "r", "persons": [{"person": ALICE}], "proof": proof}),
            json!({"t": "dir.heads", "req": "r", "persons": [ALICE, BOB], "size": 1}),
            json!({"t": "dir.device", "req": "r", "device": ID}),
            json!({"t": "dir.resolve", "req": "r", "handle": "joe"}),
            json!({"t": "dir.resolve", "req": "r", "email": "joe@example.org"}),
            json!({"t": "dir.search", "req": "r", "query": "jo", "limit": 25}),
            json!({"t": "dir.watch", "req": "r", "persons": [ALICE]}),
            json!({"t": "presence.watch", "req": "r", "persons": []}),
            json!({"t": "dir.erase", "req": "r", "entries": [{}], "token": "a.b.c"}),
            json!({"t": "dir.discoverable", "req": "r", "discoverable": false}),
            json!({"t": "wake.arm", "req": "r", "url": "https://id.example/hosts/hst_1/wake", "ticket": "a.b.c",
                "agents": ["api"], "awaiting": [ULID]}),
            json!({"t": "wake.disarm", "req": "r"}),
        ] {
            let frame = parse(&value).unwrap();
            assert_eq!(json!(frame.t()), value["t"]);
            assert_eq!(frame.nack_id().unwrap().as_str(), "r");
            let printed: Value = serde_json::from_str(&frame.print()).unwrap();
            assert_eq!(printed, value, "what was read is what is sent");
        }
    }

    #[test]
    fn other_shapes_are_refused_with_their_id() {
        let many = vec![json!({}); 11];
        let crowd: Vec<Value> =
            (0..65).map(|n| json!(format!("p_{:a>26}", "b".repeat(n % 26)))).collect();

        for value in [
            json!({"t": "dir.bind", "req": "r", "entry": "x"}),
            json!({"t": "dir.keys", "req": "r"}),
            json!({"t": "dir.sth", "req": "r", "size": -1}),
            json!({"t": "dir.lookup", "req": "r", "persons": []}),
            json!({"t": "dir.lookup", "req": "r", "persons": [{"person": ALICE}, {"person": ALICE}]}),
            json!({"t": "dir.heads", "req": "r", "persons": [ALICE, ALICE]}),
            json!({"t": "dir.heads", "req": "r", "persons": crowd}),
            json!({"t": "dir.device", "req": "r", "device": "x"}),
            json!({"t": "dir.resolve", "req": "r"}),
            json!({"t": "dir.resolve", "req": "r", "handle": "joe", "email": "joe@example.org"}),
            json!({"t": "dir.resolve", "req": "r", "email": "Joe@example.org"}),
            json!({"t": "dir.search", "req": "r", "query": "", "limit": 1}),
            json!({"t": "dir.search", "req": "r", "query": "x", "limit": 26}),
            json!({"t": "dir.search", "req": "r", "query": "x", "limit": 0}),
            json!({"t": "dir.watch", "req": "r", "persons": ["joe"]}),
            json!({"t": "dir.erase", "req": "r", "entries": [], "token": "t"}),
            json!({"t": "dir.erase", "req": "r", "entries": many, "token": "t"}),
            json!({"t": "dir.discoverable", "req": "r", "discoverable": 1}),
            json!({"t": "wake.arm", "req": "r", "url": "x", "ticket": "", "agents": [], "awaiting": []}),
        ] {
            match parse(&value) {
                Err(FrameError::Shape { t, id: Some(id), .. }) => {
                    assert_eq!((json!(t), id.as_str()), (value["t"].clone(), "r"));
                }
                other => panic!("{value}: {other:?}"),
            }
        }
    }

    #[test]
    fn watch_request_deduplicates_persons() {
        let frame = parse(&json!({"t": "dir.watch", "req": "r", "persons": [BOB, ALICE, BOB]}));
        let Ok(ClientFrame::Directory(request)) = frame else { panic!("{frame:?}") };
        let DirAsk::Watch(persons) = request.ask else { panic!("a watch") };
        assert_eq!(persons.iter().map(HostedPerson::as_str).collect::<Vec<_>>(), [ALICE, BOB]);
    }
}
