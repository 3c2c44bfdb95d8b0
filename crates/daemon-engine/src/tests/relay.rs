//! A minimal mock relay: honest by default, and dishonest where a test configures it.

use std::collections::{BTreeMap, VecDeque};

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, Nonce32, Req, Ulid};
use messaging_core::invite::join_is_proven;
use messaging_core::roster::{Entry, HeadRelation, Live, Roster};
use messaging_core::time::Ms;
use messaging_core::url::origin;
use messaging_wire::{ClientFrame, Join, RecvAck, RosterAppend, RosterSync, text};
use serde_json::Value;

use super::fixture::URL;
use crate::turn::input::LinkId;

/// The mock relay.
pub(crate) struct MockRelay {
    /// Whether the relay accepts connections.
    pub(crate) up: bool,
    /// The relay's roster chain.
    pub(crate) roster: Roster,
    /// How many entries the relay reveals. It withholds the rest.
    pub(crate) shows: Option<u64>,
    /// Nacks for the next `send` frames, in order. After them, the relay accepts everything.
    pub(crate) nacks: VecDeque<(Code, Option<u64>)>,
    /// Nacks for the next entries, in order. After them, the relay validates entries normally.
    pub(crate) entry_nacks: VecDeque<Code>,
    /// How many times the relay accepts an entry and disconnects without answering.
    pub(crate) swallows: u32,
    /// Whether the relay disconnects when it receives an entry, and applies the entry only after
    /// the next refused hello. This simulates an entry that arrives late over an old connection.
    pub(crate) slow_entries: bool,
    slow: Option<Value>,
    /// For how many more refused hellos that entry stays delayed.
    pub(crate) slower: u32,
    /// The outcomes of the next roster requests from a guest or a member: a rejection, or `None`
    /// for success.
    pub(crate) page_nacks: VecDeque<Option<Code>>,
    /// How many times the relay accepts an entry but answers `internal`.
    pub(crate) denies: u32,
    /// How many frames a guest may send on one connection before the relay disconnects.
    pub(crate) guest_frames: u32,
    /// Whether the relay accepts entries without confirming them to their author.
    pub(crate) drops_answers: bool,
    /// Whether the relay delivers the next envelope but loses its ack.
    pub(crate) loses_ack: bool,
    /// Whether the relay receives frames without answering.
    pub(crate) silent: bool,
    /// Whether the relay stores envelopes without delivering them.
    pub(crate) holds_back: bool,
    /// Makes the relay send a page that is larger than requested or out of sequence.
    pub(crate) page_twist: Option<RosterPageTampering>,
    /// A false origin for the relay to claim.
    pub(crate) origin: Option<String>,
    links: BTreeMap<usize, MockRelayLink>,
    frames: VecDeque<(usize, LinkId, String)>,
    queue: Vec<MockQueuedEnvelope>,
    /// Every frame that the relay received, by daemon.
    pub(crate) heard: Vec<(usize, ClientFrame)>,
    presence: BTreeMap<MachineId, String>,
    /// The links that the relay has closed, each with its close code.
    hang_ups: Vec<(usize, LinkId, u16)>,
    /// How many envelopes the test has forged.
    pub(crate) forged: u64,
}

/// A way for the relay to send wrong roster pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RosterPageTampering {
    /// Each page starts at the genesis.
    FromGenesis,
    /// Pages are empty and more are promised.
    EndlessEmpty,
}

struct MockRelayLink {
    id: LinkId,
    machine: Option<MachineId>,
    frames: u32,
}

struct MockQueuedEnvelope {
    to: MachineId,
    from: MachineId,
    id: Ulid,
    text: String,
    digest: Value,
    acked: bool,
}

impl MockRelay {
    pub(crate) fn new(roster: Roster) -> Self {
        Self {
            up: false,
            roster,
            shows: None,
            nacks: VecDeque::new(),
            entry_nacks: VecDeque::new(),
            swallows: 0,
            denies: 0,
            slow_entries: false,
            slow: None,
            slower: 0,
            page_nacks: VecDeque::new(),
            guest_frames: 8,
            hang_ups: Vec::new(),
            drops_answers: false,
            loses_ack: false,
            silent: false,
            holds_back: false,
            page_twist: None,
            origin: None,
            links: BTreeMap::new(),
            frames: VecDeque::new(),
            queue: Vec::new(),
            heard: Vec::new(),
            presence: BTreeMap::new(),
            forged: 0,
        }
    }

    pub(crate) fn next_frame(&mut self) -> Option<(usize, LinkId, String)> {
        self.frames.pop_front()
    }

    pub(crate) fn opened(&mut self, at: usize, id: LinkId) {
        self.links.insert(at, MockRelayLink { id, machine: None, frames: 0 });
        let own = origin(URL).unwrap();
        let relay = self.origin.clone().unwrap_or(own);
        self.say(at, text::challenge(&relay, &Nonce32::from_bytes(&[7; 32])));
    }

    pub(crate) fn closed(&mut self, at: usize, id: LinkId) {
        if self.links.get(&at).is_some_and(|link| link.id == id)
            && let Some(MockRelayLink { machine: Some(machine), .. }) = self.links.remove(&at)
        {
            self.tell_others(at, &text::peer(&machine, false));
        }
    }

    pub(crate) fn say(&mut self, at: usize, text: String) {
        if let Some(link) = self.links.get(&at) {
            self.frames.push_back((at, link.id, text));
        }
    }

    fn tell_others(&mut self, at: usize, text: &str) {
        let others: Vec<usize> = self
            .links
            .iter()
            .filter(|(other, link)| **other != at && link.machine.is_some())
            .map(|(other, _)| *other)
            .collect();
        for other in others {
            self.say(other, text.to_owned());
        }
    }

    /// Counts the frames of one kind that a daemon sent.
    pub(crate) fn heard_from(&self, at: usize, t: &str) -> usize {
        self.heard.iter().filter(|(from, frame)| *from == at && frame.t() == t).count()
    }

    /// Returns the request id of a daemon's last append.
    pub(crate) fn last_append(&self, at: usize) -> Req {
        let append = |(from, frame): &(usize, ClientFrame)| match frame {
            ClientFrame::RosterAppend(append) if *from == at => Some(append.req.clone()),
            _ => None,
        };
        self.heard.iter().rev().find_map(append).unwrap()
    }

    /// Returns the envelopes that a daemon sent, in order.
    pub(crate) fn sent_by(&self, at: usize) -> Vec<Value> {
        let send = |(from, frame): &(usize, ClientFrame)| match frame {
            ClientFrame::Send(env) if *from == at => Some(env.clone()),
            _ => None,
        };
        self.heard.iter().filter_map(send).collect()
    }

    /// Returns the presences that a daemon sent, in order.
    pub(crate) fn presence_by(&self, at: usize) -> Vec<Value> {
        let presence = |(from, frame): &(usize, ClientFrame)| match frame {
            ClientFrame::Presence(env) if *from == at => Some(env.clone()),
            _ => None,
        };
        self.heard.iter().filter_map(presence).collect()
    }

    /// Returns the ids that a daemon acknowledged, in order.
    pub(crate) fn acks_by(&self, at: usize) -> Vec<String> {
        let ack = |(from, frame): &(usize, ClientFrame)| match frame {
            ClientFrame::RecvAck(RecvAck { id, .. }) if *from == at => Some(id.to_string()),
            _ => None,
        };
        self.heard.iter().filter_map(ack).collect()
    }

    /// Forgets every envelope, like a relay that was restored from a backup.
    pub(crate) fn lose_queue(&mut self) {
        self.queue.clear();
    }

    /// Moves one sender's envelopes to the front of the queue.
    pub(crate) fn serve_first(&mut self, sender: MachineId) {
        self.queue.sort_by_key(|queued| queued.from != sender);
    }

    /// Whether every queued envelope is acknowledged.
    pub(crate) fn all_acked(&self) -> bool {
        self.queue.iter().all(|queued| queued.acked)
    }

    /// Redelivers the unacknowledged envelopes.
    pub(crate) fn redeliver(&mut self) {
        let waiting: Vec<(MachineId, String)> = self
            .queue
            .iter()
            .filter(|queued| !queued.acked)
            .map(|queued| (queued.to, queued.text.clone()))
            .collect();
        for (to, envelope) in waiting {
            self.deliver(&to, &envelope);
        }
    }

    fn deliver(&mut self, to: &MachineId, envelope: &str) {
        if self.holds_back {
            return;
        }
        let link = self.links.iter().find(|(_, link)| link.machine.as_ref() == Some(to));
        if let Some((at, _)) = link {
            self.say(*at, text::deliver(envelope));
        }
    }

    /// Applies an entry as if a member had appended it, and broadcasts it.
    pub(crate) fn append(&mut self, entry: &Value) {
        self.roster.apply(entry, None).unwrap();
        if self.shows.is_none() {
            let raw = entry.to_string();
            self.tell_others(usize::MAX, &text::roster(None, [raw.as_str()], false));
        }
    }

    fn head(&self) -> u64 {
        let head = self.roster.head().unwrap().seq;
        self.shows.map_or(head, |shows| shows.min(head))
    }

    pub(crate) fn hear(&mut self, at: usize, id: LinkId, said: &str, now: Ms) {
        if self.links.get(&at).is_none_or(|link| link.id != id) {
            return;
        }
        let frame = ClientFrame::parse(said.as_bytes(), usize::MAX).unwrap();
        self.heard.push((at, frame.clone()));
        if self.silent {
            return;
        }
        if let Some(link) = self.links.get_mut(&at) {
            link.frames += 1;
            if link.machine.is_none() && link.frames > self.guest_frames {
                return self.hang_up(at, Code::RateLimited, 4002);
            }
        }
        match frame {
            ClientFrame::Hello(hello)
                if hello.ts.distance(now) > messaging_core::limits::CLOCK_SKEW_MS =>
            {
                self.hang_up(at, Code::Expired, 4001);
            }
            ClientFrame::Hello(hello) if self.is_stranger(&hello.machine) => {
                self.hang_up(at, Code::NotMember, 4001);
                if self.slower > 0 {
                    self.slower -= 1;
                } else if let Some(entry) = self.slow.take() {
                    self.roster.apply(&entry, None).unwrap();
                }
            }
            ClientFrame::Hello(hello) => self.welcome(at, hello.machine),
            ClientFrame::RosterSync(sync) => self.page(at, &sync),
            ClientFrame::RosterAppend(append) => self.take_entry(at, &append, now),
            ClientFrame::RosterReturn(append) => self.take_back(at, &append),
            ClientFrame::Send(env) => self.take_envelope(at, &env),
            ClientFrame::Presence(env) => {
                let machine = device(&env, "from");
                self.presence.insert(machine, env.to_string());
                self.tell_others(at, &text::deliver(&env.to_string()));
            }
            ClientFrame::RecvAck(RecvAck { id, from }) => {
                let own = self.links.get(&at).and_then(|link| link.machine).unwrap();
                for queued in &mut self.queue {
                    if queued.to == own && queued.id == id && Some(queued.from) == from {
                        queued.acked = true;
                    }
                }
            }
            ClientFrame::Ping(_) => self.say(at, messaging_wire::text::pong(None)),
            ClientFrame::Join(join) => self.let_in(at, &join, now),
            ClientFrame::HostedHello(_) | ClientFrame::Directory(_) | ClientFrame::Unknown => {}
        }
    }

    /// Whether a device was never in the team.
    fn is_stranger(&self, machine: &MachineId) -> bool {
        self.roster.member(machine).is_none() && !self.roster.was_removed(machine)
    }

    /// Sends a daemon an error frame, and closes its link.
    fn hang_up(&mut self, at: usize, code: Code, close: u16) {
        self.say(at, text::error(code, "refused", None));
        self.drop_link(at, close);
    }

    fn drop_link(&mut self, at: usize, close: u16) {
        if let Some(link) = self.links.remove(&at) {
            self.hang_ups.push((at, link.id, close));
        }
    }

    /// Returns a link that the relay has closed, once all its frames are delivered.
    pub(crate) fn next_hang_up(&mut self) -> Option<(usize, LinkId, u16)> {
        self.hang_ups.pop()
    }

    fn let_in(&mut self, at: usize, join: &Join, now: Ms) {
        let own = origin(URL).unwrap();
        let proven = self.roster.invite(&join.invite_id).is_some_and(|invite| {
            let nonce = Nonce32::from_bytes(&[7; 32]);
            let proof = &join.proof;
            invite.open
                && invite.expires > now
                && join_is_proven(&invite.key, &own, &join.team, &invite.id, &nonce, proof)
        });
        if !proven || self.roster.team_id() != Some(&join.team) {
            return self.nack(at, &join.req, Code::InviteInvalid, None);
        }
        self.page(at, &RosterSync { req: join.req.clone(), after: join.after });
    }

    fn welcome(&mut self, at: usize, machine: MachineId) {
        let others: Vec<MachineId> = self.links.values().filter_map(|link| link.machine).collect();
        if let Some(link) = self.links.get_mut(&at) {
            link.machine = Some(machine);
        }
        let head = self.roster.entries()[usize::try_from(self.head()).unwrap()].head();
        self.say(at, text::welcome(&head, others.iter()));
        self.tell_others(at, &text::peer(&machine, true));
        let presence: Vec<String> = self
            .presence
            .iter()
            .filter(|(other, _)| **other != machine)
            .map(|(_, env)| env.clone())
            .collect();
        for env in presence {
            self.say(at, text::deliver(&env));
        }
        let waiting: Vec<String> = self
            .queue
            .iter()
            .filter(|queued| queued.to == machine && !queued.acked)
            .map(|queued| queued.text.clone())
            .collect();
        for envelope in waiting {
            self.deliver(&machine, &envelope);
        }
    }

    /// Returns a daemon's last roster request.
    pub(crate) fn last_sync(&self, at: usize) -> RosterSync {
        let sync = |(from, frame): &(usize, ClientFrame)| match frame {
            ClientFrame::RosterSync(sync) if *from == at => Some(sync.clone()),
            _ => None,
        };
        self.heard.iter().rev().find_map(sync).unwrap()
    }

    /// Returns the current page for a daemon's last roster request.
    pub(crate) fn page_text(&self, at: usize) -> String {
        self.page_for(&self.last_sync(at))
    }

    fn page(&mut self, at: usize, sync: &RosterSync) {
        if let Some(code) = self.page_nacks.pop_front().flatten() {
            return self.nack(at, &sync.req, code, None);
        }
        let text = self.page_for(sync);
        self.say(at, text);
    }

    fn page_for(&self, sync: &RosterSync) -> String {
        let after = match self.page_twist {
            Some(RosterPageTampering::FromGenesis) => None,
            _ => sync.after,
        };
        let head = self.head();
        let (page, more) = self.roster.page_after(after);
        let texts: Vec<String> = page
            .iter()
            .filter(|entry| entry.seq() <= head)
            .map(|entry| entry.canonical().as_str().to_owned())
            .collect();
        let (texts, more) = match self.page_twist {
            Some(RosterPageTampering::EndlessEmpty) => (Vec::new(), true),
            Some(RosterPageTampering::FromGenesis) => (texts, true),
            None => (texts, more),
        };
        text::roster(Some(&sync.req), texts.iter().map(String::as_str), more)
    }

    fn take_entry(&mut self, at: usize, append: &RosterAppend, now: Ms) {
        let RosterAppend { req, entry } = append;
        if std::mem::take(&mut self.slow_entries) {
            self.slow = Some(entry.clone());
            return self.drop_link(at, 1001);
        }
        if let Some(code) = self.entry_nacks.pop_front() {
            return self.nack(at, req, code, None);
        }
        match self.roster.apply(entry, Some(Live::append(now))) {
            Ok(_) if self.swallows > 0 => {
                self.swallows -= 1;
                self.drop_link(at, 1001);
            }
            Ok(_) if self.denies > 0 => {
                self.denies -= 1;
                self.nack(at, req, Code::Internal, None);
            }
            Ok(applied) => {
                if !self.drops_answers {
                    self.say(at, text::roster_ok(req, &applied.entry.head()));
                }
                let raw = entry.to_string();
                self.tell_others(at, &text::roster(None, [raw.as_str()], false));
            }
            Err(failure) => self.nack(at, req, failure.code, None),
        }
    }

    /// Accepts a missing entry from any signer. A relay that withholds entries ignores it, as an
    /// old version does.
    fn take_back(&mut self, at: usize, RosterAppend { req, entry }: &RosterAppend) {
        if self.shows.is_some() {
            return;
        }
        if let Some(code) = self.entry_nacks.pop_front() {
            return self.nack(at, req, code, None);
        }
        let place = Entry::read(entry).unwrap().head();
        if self.roster.relation(&place) != HeadRelation::Consistent {
            self.roster.apply(entry, None).unwrap();
        }
        let head = self.roster.head().unwrap();
        self.say(at, text::roster_ok(req, &head));
    }

    fn nack(&mut self, at: usize, id: &Req, code: Code, after: Option<u64>) {
        self.say(at, text::nack(id.as_str(), code, "refused", after));
    }

    fn take_envelope(&mut self, at: usize, env: &Value) {
        let id = Ulid::parse(env["id"].as_str().unwrap()).unwrap();
        if let Some((code, after)) = self.nacks.pop_front() {
            return self.nack(at, &Req::from(id), code, after);
        }
        let to = device(env, "to");
        let from = device(env, "from");
        match self.queue.iter().find(|queued| queued.from == from && queued.id == id) {
            Some(queued) if queued.digest == *env => {}
            Some(_) => return self.nack(at, &Req::from(id), Code::InvalidRequest, None),
            None => {
                let text = env.to_string();
                self.deliver(&to, &text);
                let digest = env.clone();
                self.queue.push(MockQueuedEnvelope { to, from, id, text, digest, acked: false });
            }
        }
        if !std::mem::take(&mut self.loses_ack) {
            self.say(at, text::ack(&id));
        }
    }
}

pub(crate) fn device(env: &Value, end: &str) -> MachineId {
    MachineId::parse(env[end]["device"].as_str().unwrap()).unwrap()
}
