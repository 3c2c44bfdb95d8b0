//! The directory's requests, before `hello` and after it.
//! Spec: §7 "Directory frames", §15.10

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::relay_auth::Challenge;
use messaging_store::{InputContext, PendingEffects};
use messaging_wire::directory::DirAsk;

use super::admission::AuthenticatedDevice;
use super::{DirRateLimitKind, DirRequestBody, PreparedDirRequest};
use crate::engine::RelayEngine;
use crate::frame_error::{FrameHandlingError, refuse};
use crate::input::{ConnId, RelayEffect};
use crate::store::{RealmDeviceId, devices};

impl RelayEngine {
    /// Handles a request before `hello`. The connection may bind its device, read heads, and read
    /// its own person's log.
    pub(crate) fn handle_pre_auth_request(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        PreparedDirRequest { req, ask, .. }: PreparedDirRequest,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let Some(connection) = self.conns.get(conn) else { return Ok(()) };
        let nonce = connection.nonce;
        let address = connection.address;
        let challenge = Challenge { relay: self.config.relay.clone(), nonce };
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        let budget = match &ask {
            DirRequestBody::Bind(Ok(_)) => Some(DirRateLimitKind::BindFrom),
            DirRequestBody::Plain(
                DirAsk::Sth(_) | DirAsk::Heads(_) | DirAsk::Device(_) | DirAsk::Lookup(_),
            )
            | DirRequestBody::Changes(_) => Some(DirRateLimitKind::ReadFrom),
            _ => None,
        };
        if let Some(budget) = budget {
            directory.budgets.spend(budget, address, turn.now.mono)?;
        }
        let rows = &turn.tx;
        let (t, reply) = match ask {
            DirRequestBody::Bind(entry) => return self.bind(turn, conn, &req, *entry?, out),
            DirRequestBody::Plain(DirAsk::Sth(ask)) => {
                ("dir.sthIs", directory.sth(rows, &req, ask)?)
            }
            DirRequestBody::Plain(DirAsk::Heads(ask)) => {
                ("dir.headsAre", directory.heads(rows, &req, &ask)?)
            }
            DirRequestBody::Plain(DirAsk::Device(device)) => {
                ("dir.headsAre", directory.device_owner_head(rows, &req, &device)?)
            }
            DirRequestBody::Plain(DirAsk::Lookup(ask)) => {
                directory.may_read(rows, &challenge, &ask)?;
                ("dir.persons", directory.lookup(rows, &req, &ask, turn.now, out)?)
            }
            DirRequestBody::Changes(request) => {
                ("dir.changesAre", directory.changes_page(rows, &challenge, &req, &request?)?)
            }
            _ => return refuse(Code::Forbidden, "before hello"),
        };
        self.send(conn, t, reply, out);
        Ok(())
    }

    /// Handles a request from an authenticated device.
    pub(crate) fn handle_request(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        realm_device: &RealmDeviceId,
        PreparedDirRequest { req, ask, .. }: PreparedDirRequest,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        if self.realms.directory.is_none() {
            return Ok(());
        }
        if matches!(ask, DirRequestBody::Bind(_) | DirRequestBody::Plain(DirAsk::Device(_))) {
            return refuse(Code::Forbidden, "after hello");
        }
        let known = devices::get(&turn.tx, &realm_device.machine)?.filter(|known| known.current);
        let Some(person) = known.and_then(|known| known.person) else {
            return refuse(Code::UnknownDevice, "device");
        };
        let requester = AuthenticatedDevice { device: realm_device.machine, person };
        match ask {
            DirRequestBody::Append(entry) => {
                self.append_entry(turn, conn, &requester, &req, *entry?, out)
            }
            DirRequestBody::Keys(statement) => {
                self.publish_keys(turn, conn, &requester, &req, &*statement?, out)
            }
            DirRequestBody::Plain(ask) => self.ask_plainly(turn, conn, &requester, &req, ask, out),
            DirRequestBody::Erase { entries, token } => {
                self.ask_erase(turn, conn, &requester, &req, (entries?, &token), out)
            }
            DirRequestBody::Bind(_) | DirRequestBody::Changes(_) => {
                refuse(Code::Forbidden, "after hello")
            }
        }
    }

    /// Refuses a malformed directory request. A team relay ignores it.
    pub(crate) fn refuse_malformed_request(
        &self,
        t: &'static str,
    ) -> Result<(), FrameHandlingError> {
        if self.realms.directory.is_some() { refuse(Code::InvalidRequest, t) } else { Ok(()) }
    }

    fn ask_plainly(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        own: &AuthenticatedDevice,
        req: &Req,
        ask: DirAsk,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        if !matches!(ask, DirAsk::Sth(_) | DirAsk::Heads(_) | DirAsk::Lookup(_)) {
            return self.ask_of_persons(turn, conn, own, req, ask, out);
        }
        directory.budgets.spend(DirRateLimitKind::Read, &own.device, turn.now.mono)?;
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
