//! The directory's requests, before `hello` and after it.
//! Spec: §7 "Directory frames", §15.10

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::relay_auth::Challenge;
use messaging_store::{Effects, Turn};
use messaging_wire::directory::DirAsk;

use super::admission::Own;
use super::{Ask, AskedOf, Budget};
use crate::engine::RelayEngine;
use crate::halt::{Halt, refuse};
use crate::input::{ConnId, Out};
use crate::store::{Party, devices};

impl RelayEngine {
    /// Handles a request before `hello`. The connection may bind its device, read heads, and read
    /// its own person's log.
    pub(crate) fn ask_before_hello(
        &mut self,
        turn: &mut Turn<'_>,
        conn: ConnId,
        AskedOf { req, ask, .. }: AskedOf,
        out: &mut Effects<Out>,
    ) -> Result<(), Halt> {
        let Some(known) = self.conns.get(conn) else { return Ok(()) };
        let nonce = known.nonce;
        let address = known.address;
        let challenge = Challenge { relay: self.config.relay.clone(), nonce };
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        let budget = match &ask {
            Ask::Bind(Ok(_)) => Some(Budget::BindFrom),
            Ask::Plain(
                DirAsk::Sth(_) | DirAsk::Heads(_) | DirAsk::Device(_) | DirAsk::Lookup(_),
            ) => Some(Budget::ReadFrom),
            _ => None,
        };
        if let Some(budget) = budget {
            directory.budgets.take(budget, address, turn.now.mono)?;
        }
        let rows = &turn.tx;
        let (t, reply) = match ask {
            Ask::Bind(entry) => return self.bind(turn, conn, &req, *entry?, out),
            Ask::Plain(DirAsk::Sth(ask)) => ("dir.sthIs", directory.sth(rows, &req, ask)?),
            Ask::Plain(DirAsk::Heads(ask)) => ("dir.headsAre", directory.heads(rows, &req, &ask)?),
            Ask::Plain(DirAsk::Device(device)) => {
                ("dir.headsAre", directory.owner(rows, &req, &device)?)
            }
            Ask::Plain(DirAsk::Lookup(ask)) => {
                directory.may_read(rows, &challenge, &ask)?;
                ("dir.persons", directory.lookup(rows, &req, &ask, turn.now, out)?)
            }
            _ => return refuse(Code::Forbidden, "before hello"),
        };
        self.send(conn, t, reply, out);
        Ok(())
    }

    /// Handles a request from an authenticated device.
    pub(crate) fn ask(
        &mut self,
        turn: &mut Turn<'_>,
        conn: ConnId,
        party: &Party,
        AskedOf { req, ask, .. }: AskedOf,
        out: &mut Effects<Out>,
    ) -> Result<(), Halt> {
        if self.realms.directory.is_none() {
            return Ok(());
        }
        if matches!(ask, Ask::Bind(_) | Ask::Plain(DirAsk::Device(_))) {
            return refuse(Code::Forbidden, "after hello");
        }
        let known = devices::get(&turn.tx, &party.machine)?.filter(|known| known.current);
        let Some(person) = known.and_then(|known| known.person) else {
            return refuse(Code::UnknownDevice, "device");
        };
        let own = Own { device: party.machine, person };
        match ask {
            Ask::Append(entry) => self.append_entry(turn, conn, &own, &req, *entry?, out),
            Ask::Keys(statement) => self.publish(turn, conn, &own, &req, &*statement?, out),
            Ask::Plain(ask) => self.ask_plainly(turn, conn, &own, &req, ask, out),
            Ask::Erase { entries, token } => {
                self.ask_erase(turn, conn, &own, &req, (entries?, &token), out)
            }
            Ask::Bind(_) => refuse(Code::Forbidden, "after hello"),
        }
    }

    /// Refuses a malformed directory request. A team relay ignores it.
    pub(crate) fn misshapen_ask(&self, t: &'static str) -> Result<(), Halt> {
        if self.realms.directory.is_some() { refuse(Code::InvalidRequest, t) } else { Ok(()) }
    }

    fn ask_plainly(
        &mut self,
        turn: &mut Turn<'_>,
        conn: ConnId,
        own: &Own,
        req: &Req,
        ask: DirAsk,
        out: &mut Effects<Out>,
    ) -> Result<(), Halt> {
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        if !matches!(ask, DirAsk::Sth(_) | DirAsk::Heads(_) | DirAsk::Lookup(_)) {
            return self.ask_of_persons(turn, conn, own, req, ask, out);
        }
        directory.budgets.take(Budget::Read, &own.device, turn.now.mono)?;
        let rows = &turn.tx;
        let (t, reply) = match ask {
            DirAsk::Sth(ask) => ("dir.sthIs", directory.sth(rows, req, ask)?),
            DirAsk::Heads(ask) => ("dir.headsAre", directory.heads(rows, req, &ask)?),
            DirAsk::Lookup(ask) => {
                ("dir.persons", directory.lookup(rows, req, &ask, turn.now, out)?)
            }
            _ => return Ok(()),
        };
        self.send(conn, t, reply, out);
        Ok(())
    }
}
