//! Connection authentication: the challenge, the frames allowed before `hello`, and `hello` itself.
//! Spec: §7 "Connecting", "Pre-auth frames"

use std::collections::VecDeque;
use std::net::IpAddr;

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{MachineId, Nonce32};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::realm::{Anchor, RealmView as _};
use messaging_core::relay_auth::{Hello, HostedHello, RosterHello};
use messaging_core::roster::RosterHead;
use messaging_core::time::{Mono, Now};
use messaging_store::{InputContext, PendingEffects};
use messaging_wire::{CloseCode, directory, text};

use crate::conns::ConnectionAuthState;
use crate::deliver::DeliveryScheduler;
use crate::engine::RelayEngine;
use crate::events::RelayLogEvent;
use crate::frame_error::{FrameHandlingError, refuse};
use crate::input::{ConnId, RelayEffect};
use crate::metrics;
use crate::prepare::PreparedFrameKind;
use crate::store::{RealmDeviceId, blocks, devices, presence};
use crate::usage::RelayLimitKind;

impl RelayEngine {
    /// Challenges a new connection.
    pub(crate) fn on_opened(
        &mut self,
        conn: ConnId,
        address: IpAddr,
        nonce: Nonce32,
        now: Now,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let hello_deadline = now.mono.plus(self.config.limits.hello_timeout_ms);
        self.conns.open(conn, nonce, address, hello_deadline);
        let challenge = text::challenge(&self.config.relay, &nonce);
        self.send(conn, "challenge", challenge, out);
    }

    /// Handles a frame from a connection that has not sent a valid `hello` yet.
    pub(crate) fn handle_pre_auth(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        kind: PreparedFrameKind,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let frame_limit = self.config.limits.pre_auth_frames;
        let Some(ConnectionAuthState::Greeting { frames, until }) =
            self.conns.get_mut(conn).map(|conn| &mut conn.state)
        else {
            return Ok(());
        };

        *frames = frames.saturating_add(1);
        let frame_count = *frames;
        let until = *until;
        if frame_count > frame_limit {
            self.too_many_before_hello(conn, out);
            return Ok(());
        }

        match kind {
            PreparedFrameKind::NoFrame => {
                self.close_with(conn, Failure::invalid("frame"), CloseCode::Protocol, out);
                Ok(())
            }
            PreparedFrameKind::Hello { hello, signed } => {
                match self.on_hello(turn, conn, &hello, signed, until, out) {
                    Err(FrameHandlingError::Refused(refusal)) => {
                        self.reject_hello(conn, refusal.failure, out);
                        Ok(())
                    }
                    done => done,
                }
            }
            PreparedFrameKind::Misshapen("hello") => {
                self.reject_hello(conn, Failure::invalid("hello"), out);
                Ok(())
            }
            PreparedFrameKind::Directory(asked) => {
                self.handle_pre_auth_request(turn, conn, *asked, out)
            }
            PreparedFrameKind::Join(_)
            | PreparedFrameKind::Append { .. }
            | PreparedFrameKind::Return { .. }
            | PreparedFrameKind::Misshapen("join" | "roster.append")
                if self.realms.directory.is_some() =>
            {
                refuse(Code::Forbidden, "a directory has no teams")
            }
            PreparedFrameKind::Misshapen(t) if directory::is_request(t) => {
                self.refuse_malformed_request(t)
            }
            PreparedFrameKind::Join(join) => self.on_join(turn, conn, &join, out),
            PreparedFrameKind::Append { req, entry } => {
                self.append_pre_auth(turn, conn, &req, &*entry?, out)
            }
            PreparedFrameKind::Return { req, entry: Ok(entry) } => {
                self.take_team(turn, conn, &req, &entry, out)
            }
            PreparedFrameKind::Ping(id) => {
                self.send(conn, "pong", text::pong(id.as_deref()), out);
                Ok(())
            }
            PreparedFrameKind::Misshapen(t @ ("join" | "roster.append" | "ping")) => {
                refuse(Code::InvalidRequest, t)
            }
            PreparedFrameKind::Return { .. }
            | PreparedFrameKind::Sync { .. }
            | PreparedFrameKind::Send(_)
            | PreparedFrameKind::Presence(_)
            | PreparedFrameKind::RecvAck(_)
            | PreparedFrameKind::Misshapen(_) => refuse(Code::Forbidden, "before hello"),
            PreparedFrameKind::Unknown | PreparedFrameKind::TooLarge => Ok(()),
        }
    }

    pub(crate) fn too_many_before_hello(
        &mut self,
        conn: ConnId,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let failure = Failure::new(Code::RateLimited, "frames before hello");
        self.close_with(conn, failure, CloseCode::Protocol, out);
    }

    /// Closes the connections that did not send a valid `hello` in time.
    pub(crate) fn close_late(&mut self, now: Now, out: &mut PendingEffects<RelayEffect>) {
        for conn in self.conns.past_hello_deadline(now.mono) {
            self.reject_hello(conn, Failure::new(Code::Expired, "hello"), out);
        }
    }

    /// Refuses a `hello`. The client should retry only if the relay is full.
    fn reject_hello(
        &mut self,
        conn: ConnId,
        failure: Failure,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let is_full = failure.code == Code::RateLimited;
        if is_full {
            self.metrics.refused_full += 1;
        }
        metrics::count(&mut self.metrics.auth_failures, failure.code);
        out.push(RelayEffect::Log(RelayLogEvent::AuthRefused { code: failure.code }));
        let code = if is_full { CloseCode::Full } else { CloseCode::AuthFailed };
        self.close_with(conn, failure, code, out);
    }

    /// Validates a `hello` in the order of §7, and authenticates the connection as that device.
    fn on_hello(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        hello: &Hello,
        signed: bool,
        until: Mono,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let now = turn.now;
        let ts = match (hello, &self.realms.directory) {
            (Hello::Roster(hello), None) => hello.ts,
            (Hello::Hosted(hello), Some(directory)) if hello.realm == directory.realm.realm => {
                hello.ts
            }
            (Hello::Hosted(_), Some(_)) => return refuse(Code::InvalidRequest, "realm"),
            _ => return refuse(Code::InvalidRequest, "hello"),
        };
        if now.mono >= until || ts.distance(now.wall) > CLOCK_SKEW_MS {
            return refuse(Code::Expired, "ts");
        }
        if !signed {
            return refuse(Code::BadSignature, "sig");
        }
        match hello {
            Hello::Roster(hello) => self.admit_member(turn, conn, hello, out),
            Hello::Hosted(hello) => self.admit_device(turn, conn, hello, out),
        }
    }

    /// Admits a device that is a current member of its team.
    fn admit_member(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        hello: &RosterHello,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let RosterHello { team: realm, machine, .. } = *hello;
        let now = turn.now;
        let realm_device = RealmDeviceId { realm, machine };
        let rows = &turn.tx;
        let Some(view) = self.realms.view(rows, &realm, &[])? else {
            return refuse(Code::NotMember, "team");
        };
        if view.device(&machine).is_none() {
            return refuse(Code::NotMember, "machine");
        }
        let anchor = view.anchor();
        let others = presence::machines(rows, &realm, now.wall)?;
        let others =
            others.into_iter().filter(|other| *other != machine && view.device(other).is_some());
        let others = others.collect();
        drop(view);
        let replaces_link = self.establish_link(turn, conn, &realm_device, others, out)?;
        self.send_welcome(conn, &realm_device, anchor, out);
        if !replaces_link {
            self.notify_peers(&realm_device, true, out);
        }
        Ok(())
    }

    /// Admits a current device of a person in the directory.
    fn admit_device(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        hello: &HostedHello,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let Some(directory) = self.realms.directory.as_deref_mut() else { return Ok(()) };
        let known = devices::get(&turn.tx, &hello.device)?;
        let is_current = known
            .is_some_and(|known| known.current && known.person.as_ref() == Some(&hello.person));
        if !is_current || !directory.is_log_valid(&turn.tx, &hello.person, turn.now, out)? {
            return refuse(Code::UnknownDevice, "device");
        }
        if blocks::blocks_device_or_person(&turn.tx, &hello.person, &hello.device)? {
            return refuse(Code::Forbidden, "suspended");
        }
        let sign_in_expiry = directory.sign_in_expiry(&turn.tx, &hello.person, &hello.device)?;
        let welcome = directory::text::welcome(directory.sth_text());
        // The person's activity is written to the database later, so that they can fetch mail even
        // while the disk is full.
        directory.came.insert(hello.person.clone());
        let realm_device = RealmDeviceId { realm: hello.realm, machine: hello.device };
        self.establish_link(turn, conn, &realm_device, VecDeque::new(), out)?;
        self.send(conn, "welcome", welcome, out);
        self.set_sign_in_expiry(conn, sign_in_expiry, turn.now.wall, out);
        Ok(())
    }

    /// Makes this the authenticated connection (link) of a device. Returns whether it replaced an
    /// older link.
    fn establish_link(
        &mut self,
        turn: &InputContext<'_>,
        conn: ConnId,
        realm_device: &RealmDeviceId,
        presences: VecDeque<MachineId>,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<bool, FrameHandlingError> {
        // A connection that replaces an older one is admitted even at the connection limit.
        let replaces_link = self.conns.online_conn(realm_device).is_some();
        let usage = RelayLimitKind::Connections
            .usage(self.conns.online_count() as u64 + 1, &self.config.limits);
        if !replaces_link && !self.warnings.check(usage, turn.now.mono, out) {
            return refuse(Code::RateLimited, "connections");
        }
        let mut deliveries = DeliveryScheduler::default();
        for sender in self.quotas.senders(&turn.tx, realm_device)? {
            deliveries.expect_rows_from(sender);
        }
        if let Some(older) = self.conns.admit(conn, *realm_device, deliveries) {
            self.close(older, CloseCode::Replaced, out);
        }
        if let Some(link) = self.conns.link_mut(conn) {
            link.presences = presences;
        }
        out.push(RelayEffect::Admitted { conn });
        out.push(RelayEffect::Log(RelayLogEvent::ConnAuth));
        self.dirty.insert(conn);
        Ok(replaces_link)
    }

    fn send_welcome(
        &mut self,
        conn: ConnId,
        realm_device: &RealmDeviceId,
        anchor: Anchor,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        // A directory's `welcome` carries its tree head instead.
        let Anchor::Roster { seq, hash } = anchor else { return };
        let online_peers: Vec<_> = self
            .conns
            .online_in_realm(&realm_device.realm)
            .map(|(machine, _)| machine)
            .filter(|machine| *machine != realm_device.machine)
            .collect();
        let welcome = text::welcome(&RosterHead { seq, hash }, &online_peers);
        self.send(conn, "welcome", welcome, out);
    }
}
