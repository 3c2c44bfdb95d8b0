//! Simulated connections between daemons and the relay, with fault injection.
//!
//! A connection gives the guarantees of a stream: data that arrives is in order and not duplicated.
//! It gives no others. It may be slow or break at any moment with data in flight. The two ends may
//! notice a break late and at different times. Data on an old connection may arrive after a new one
//! has been used.

use crate::event_queue::{SimEventQueue, SimTimeMs};
use crate::rng::SimRng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A connection ID. IDs are never reused.
pub type SimLinkId = u64;

/// The two ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SimLinkEnd {
    /// The device that opened the connection.
    Daemon,
    /// The relay.
    Relay,
}

impl SimLinkEnd {
    const fn other(self) -> Self {
        match self {
            Self::Daemon => Self::Relay,
            Self::Relay => Self::Daemon,
        }
    }
}

/// An event that the network delivers to one end.
#[derive(Clone, Debug)]
pub enum SimNetworkEvent {
    /// The connection is established.
    Open,
    /// The connection attempt was refused, was unreachable or timed out.
    Refused,
    /// One message.
    Frame(Arc<str>),
    /// The other end closed, with this code; or the connection broke.
    Closed(Option<u16>),
}

/// An arrival in transit.
#[derive(Clone, Debug)]
pub struct InTransitEvent {
    /// The connection.
    pub link: SimLinkId,
    /// The device that opened the connection.
    pub machine: usize,
    /// The receiving end.
    pub to: SimLinkEnd,
    /// The event to deliver.
    pub what: SimNetworkEvent,
}

/// The latency of one device's connections.
#[derive(Clone, Copy, Debug)]
pub struct SimLinkLatency {
    /// The usual one-way delay, ms.
    pub delay: u64,
    /// The longest one-way delay, ms.
    pub worst: u64,
}

#[derive(Debug)]
struct SimLink {
    machine: usize,
    /// The time until which earlier data occupies each direction (to the relay, to the daemon).
    busy: BTreeMap<SimLinkEnd, SimTimeMs>,
    /// The ends that know the connection is closed. They receive nothing more.
    over: BTreeSet<SimLinkEnd>,
    /// The time from which sent data is lost.
    broken: Option<SimTimeMs>,
}

/// All connections in a simulation.
#[derive(Debug)]
pub struct SimNetwork {
    rng: SimRng,
    links: BTreeMap<SimLinkId, SimLink>,
    made: SimLinkId,
    cut_off: BTreeSet<usize>,
    quality: BTreeMap<usize, SimLinkLatency>,
}

const FAST: SimLinkLatency = SimLinkLatency { delay: 5, worst: 20 };

/// The idle time in ms after which an end considers a connection dead.
const SILENCE: u64 = 90_000;

impl SimNetwork {
    /// A network without connections.
    #[must_use]
    pub fn new(rng: SimRng) -> Self {
        Self {
            rng,
            links: BTreeMap::new(),
            made: 0,
            cut_off: BTreeSet::new(),
            quality: BTreeMap::new(),
        }
    }

    /// Sets the latency of a device's connections from now on.
    pub fn set_quality(&mut self, machine: usize, quality: SimLinkLatency) {
        self.quality.insert(machine, quality);
    }

    /// Returns the device that opened a connection.
    #[must_use]
    pub fn machine(&self, link: SimLinkId) -> Option<usize> {
        self.links.get(&link).map(|link| link.machine)
    }

    /// Returns the connections that `end` still considers open.
    pub fn open_links_at(&self, end: SimLinkEnd) -> impl Iterator<Item = SimLinkId> {
        self.links.iter().filter(move |(_, link)| !link.over.contains(&end)).map(|(id, _)| *id)
    }

    /// Starts a connection from a device. Returns its ID immediately, and delivers the outcome as
    /// an arrival.
    pub fn dial<E: From<InTransitEvent>>(
        &mut self,
        agenda: &mut SimEventQueue<E>,
        machine: usize,
        relay_up: bool,
    ) -> SimLinkId {
        self.made += 1;
        let id = self.made;
        let mut link =
            SimLink { machine, busy: BTreeMap::new(), over: BTreeSet::new(), broken: None };
        if self.cut_off.contains(&machine) || !relay_up {
            link.over.insert(SimLinkEnd::Relay);
            self.links.insert(id, link);
            let wait = if relay_up { self.rng.between(1_000, 10_000) } else { 1 };
            agenda.after(
                wait,
                InTransitEvent {
                    link: id,
                    machine,
                    to: SimLinkEnd::Daemon,
                    what: SimNetworkEvent::Refused,
                }
                .into(),
            );
        } else {
            self.links.insert(id, link);
            self.transmit(agenda, id, SimLinkEnd::Relay, SimNetworkEvent::Open);
            self.transmit(agenda, id, SimLinkEnd::Daemon, SimNetworkEvent::Open);
        }
        id
    }

    /// Sends a message from one end.
    pub fn send<E: From<InTransitEvent>>(
        &mut self,
        agenda: &mut SimEventQueue<E>,
        link: SimLinkId,
        from: SimLinkEnd,
        text: Arc<str>,
    ) {
        self.transmit(agenda, link, from.other(), SimNetworkEvent::Frame(text));
    }

    /// Closes one end, which receives nothing more. The other end receives the data already sent,
    /// then the close.
    pub fn close<E: From<InTransitEvent>>(
        &mut self,
        agenda: &mut SimEventQueue<E>,
        link: SimLinkId,
        from: SimLinkEnd,
        code: Option<u16>,
    ) {
        self.transmit(agenda, link, from.other(), SimNetworkEvent::Closed(code));
        self.forget(link, from);
    }

    /// Breaks a connection now. In-flight data may or may not arrive, and each end notices after
    /// its own delay.
    pub fn cut<E: From<InTransitEvent>>(&mut self, agenda: &mut SimEventQueue<E>, link: SimLinkId) {
        let now = agenda.now();
        let Some(held) = self.links.get_mut(&link) else { return };
        if held.broken.is_some() {
            return;
        }
        // Half of the time, delay the break so that data already in flight can arrive.
        let machine = held.machine;
        held.broken = Some(if self.rng.chance(50) { now } else { now + self.rng.between(1, 50) });
        let open: Vec<SimLinkEnd> = [SimLinkEnd::Daemon, SimLinkEnd::Relay]
            .into_iter()
            .filter(|end| !held.over.contains(end))
            .collect();
        for end in open {
            let notice = match self.rng.below(3) {
                0 => 1,
                1 => self.rng.between(10, 5_000),
                _ => self.rng.between(5_000, SILENCE),
            };
            agenda.after(
                notice,
                InTransitEvent { link, machine, to: end, what: SimNetworkEvent::Closed(None) }
                    .into(),
            );
        }
    }

    /// Partitions a device from the relay, or heals the partition.
    pub fn set_cut_off<E: From<InTransitEvent>>(
        &mut self,
        agenda: &mut SimEventQueue<E>,
        machine: usize,
        cut_off: bool,
    ) {
        if !cut_off {
            self.cut_off.remove(&machine);
            return;
        }
        self.cut_off.insert(machine);
        for link in self.links_of(machine) {
            self.cut(agenda, link);
        }
    }

    /// Closes a dead process's ends immediately. The other ends notice soon or after a long
    /// timeout. `is_its_link` gets each connection and the device that opened it.
    pub fn on_process_died<E: From<InTransitEvent>>(
        &mut self,
        agenda: &mut SimEventQueue<E>,
        end: SimLinkEnd,
        is_its_link: impl Fn(SimLinkId, usize) -> bool,
        silently: bool,
    ) {
        let links: Vec<(SimLinkId, usize)> = self
            .links
            .iter()
            .filter(|(id, link)| is_its_link(**id, link.machine))
            .filter(|(_, link)| !link.over.contains(&end))
            .map(|(id, link)| (*id, link.machine))
            .collect();
        for (link, machine) in links {
            let wait =
                if silently { self.rng.between(1_000, SILENCE) } else { self.rng.between(1, 20) };
            let to = end.other();
            agenda.after(
                wait,
                InTransitEvent { link, machine, to, what: SimNetworkEvent::Closed(None) }.into(),
            );
            self.forget(link, end);
        }
    }

    /// Processes an arrival from the agenda. Returns `false` if the receiving end is already
    /// closed.
    pub fn arrives(&mut self, carried: &InTransitEvent) -> bool {
        let Some(link) = self.links.get_mut(&carried.link) else { return false };
        if link.over.contains(&carried.to) {
            return false;
        }
        if matches!(carried.what, SimNetworkEvent::Closed(_) | SimNetworkEvent::Refused) {
            self.forget(carried.link, carried.to);
        }
        true
    }

    fn links_of(&self, machine: usize) -> Vec<SimLinkId> {
        self.links.iter().filter(|(_, link)| link.machine == machine).map(|(id, _)| *id).collect()
    }

    fn transmit<E: From<InTransitEvent>>(
        &mut self,
        agenda: &mut SimEventQueue<E>,
        id: SimLinkId,
        to: SimLinkEnd,
        what: SimNetworkEvent,
    ) {
        let Some(link) = self.links.get_mut(&id) else { return };
        if link.over.contains(&to.other()) && !matches!(what, SimNetworkEvent::Closed(_)) {
            return;
        }
        let quality = self.quality.get(&link.machine).copied().unwrap_or(FAST);
        let wanted = agenda.now() + self.rng.tail(quality.delay, quality.worst);
        let at = wanted.max(link.busy.get(&to).copied().unwrap_or(0));
        // A stream has no gaps, so all data after a loss is lost too.
        link.busy.insert(to, at);
        if link.broken.is_some_and(|broken| at >= broken) {
            return;
        }
        let machine = link.machine;
        agenda.at(at, InTransitEvent { link: id, machine, to, what }.into());
    }

    fn forget(&mut self, id: SimLinkId, end: SimLinkEnd) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.over.insert(end);
        if link.over.len() == 2 {
            self.links.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain(
        network: &mut SimNetwork,
        agenda: &mut SimEventQueue<InTransitEvent>,
        until: SimTimeMs,
    ) -> Vec<String> {
        let mut heard = Vec::new();
        while let Some(carried) = agenda.next(until) {
            if network.arrives(&carried) {
                heard.push(match carried.what {
                    SimNetworkEvent::Open => format!("{:?} open", carried.to),
                    SimNetworkEvent::Refused => format!("{:?} refused", carried.to),
                    SimNetworkEvent::Frame(text) => format!("{:?} {text}", carried.to),
                    SimNetworkEvent::Closed(code) => format!("{:?} closed {code:?}", carried.to),
                });
            }
        }
        heard
    }

    #[test]
    fn a_connection_keeps_its_order() {
        for seed in 0..50 {
            let mut network = SimNetwork::new(SimRng::new(seed));
            let mut agenda = SimEventQueue::new();
            network.set_quality(0, SimLinkLatency { delay: 10, worst: 3_000 });
            let link = network.dial(&mut agenda, 0, true);
            for number in 0..20 {
                network.send(&mut agenda, link, SimLinkEnd::Relay, format!("{number:02}").into());
            }
            network.close(&mut agenda, link, SimLinkEnd::Relay, Some(4004));
            let heard: Vec<String> = drain(&mut network, &mut agenda, 100_000)
                .into_iter()
                .filter(|line| line.starts_with("Daemon"))
                .collect();
            assert_eq!(heard.len(), 22, "seed {seed}");
            assert!(heard[1..21].is_sorted(), "seed {seed}: {heard:?}");
            assert_eq!(heard[21], "Daemon closed Some(4004)");
            assert_eq!(network.open_links_at(SimLinkEnd::Daemon).count(), 0);
        }
    }

    #[test]
    fn a_break_loses_a_tail_and_both_ends_notice() {
        for seed in 0..50 {
            let mut network = SimNetwork::new(SimRng::new(seed));
            let mut agenda = SimEventQueue::new();
            let link = network.dial(&mut agenda, 0, true);
            drain(&mut network, &mut agenda, 1_000);
            for number in 0..20 {
                network.send(&mut agenda, link, SimLinkEnd::Daemon, format!("{number:02}").into());
            }
            network.cut(&mut agenda, link);
            for number in 20..40 {
                network.send(&mut agenda, link, SimLinkEnd::Daemon, format!("{number:02}").into());
            }
            let heard = drain(&mut network, &mut agenda, 200_000);
            let frames: Vec<&String> = heard
                .iter()
                .filter(|line| line.starts_with("Relay") && !line.contains("closed"))
                .collect();
            for (number, frame) in frames.iter().enumerate() {
                assert_eq!(**frame, format!("Relay {number:02}"), "seed {seed}");
            }
            assert_eq!(heard.iter().filter(|line| line.contains("closed None")).count(), 2);
            assert_eq!(network.open_links_at(SimLinkEnd::Relay).count(), 0);
        }
    }

    #[test]
    fn network_partition_blocks_new_connections() {
        let mut network = SimNetwork::new(SimRng::new(1));
        let mut agenda = SimEventQueue::<InTransitEvent>::new();
        network.set_cut_off(&mut agenda, 0, true);
        network.dial(&mut agenda, 0, true);
        network.dial(&mut agenda, 1, false);
        assert_eq!(drain(&mut network, &mut agenda, 20_000), ["Daemon refused", "Daemon refused"]);
        network.set_cut_off(&mut agenda, 0, false);
        network.dial(&mut agenda, 0, true);
        let mut heard = drain(&mut network, &mut agenda, 40_000);
        heard.sort();
        assert_eq!(heard, ["Daemon open", "Relay open"]);
    }

    #[test]
    fn a_dead_process_hears_nothing() {
        let mut network = SimNetwork::new(SimRng::new(1));
        let mut agenda = SimEventQueue::<InTransitEvent>::new();
        let link = network.dial(&mut agenda, 0, true);
        drain(&mut network, &mut agenda, 1_000);
        network.send(&mut agenda, link, SimLinkEnd::Daemon, "lost".into());
        network.on_process_died(&mut agenda, SimLinkEnd::Relay, |_, _| true, false);
        assert_eq!(drain(&mut network, &mut agenda, 200_000), ["Daemon closed None"]);
    }
}
