//! The work that a connection's task does on a message before the engine sees it: parsing, shape
//! checks, canonicalization and signature verification.
//! Spec: §2, §7
//!
//! This work is pure and takes nearly all of a frame's CPU time, so it runs in parallel across
//! connections. It refuses nothing: the signature result is attached to the frame, and the engine
//! applies it in the specified order of checks.

use std::sync::Arc;

use messaging_core::code::Failure;
use messaging_core::domain::Domain;
use messaging_core::envelope::{Checked, Class, Content, End, Envelope, SealedType, Written};
use messaging_core::ids::{Hash, MachineId, Nonce32, PersonId, Req, SessionName, Ulid};
use messaging_core::jcs;
use messaging_core::keys::PublicKey;
use messaging_core::limits::FRAME_BYTES;
use messaging_core::presence::PresenceSeq;
use messaging_core::realm::Anchor;
use messaging_core::relay_auth::{Challenge, Hello};
use messaging_core::roster::Entry;
use messaging_core::time::Ms;
use messaging_wire::hosting;
use messaging_wire::{ClientFrame, FrameError, Join, RecvAck, RosterAppend, text};
use ring::digest;
use serde_json::{Value, json};

use crate::directory::PreparedDirRequest;
use crate::signer::DeviceVerifyingKey;

/// A frame, ready for the engine. Its fields are private, so only a [`FramePreparer`] can create one.
#[derive(Debug)]
pub struct PreparedFrame {
    /// The ID to use in a nack, or `None` for a frame that is refused with an `error`.
    pub(crate) id: Option<Req>,
    pub(crate) kind: PreparedFrameKind,
}

#[derive(Debug)]
pub(crate) enum PreparedFrameKind {
    Hello {
        hello: Hello,
        signed: bool,
    },
    Directory(Box<PreparedDirRequest>),
    Join(Join),
    Append {
        req: Req,
        entry: Result<Box<SubmittedRosterEntry>, Failure>,
    },
    Return {
        req: Req,
        entry: Result<Box<SubmittedRosterEntry>, Failure>,
    },
    Sync {
        req: Req,
        after: Option<u64>,
    },
    Send(Result<Box<PreparedEnvelope>, Failure>),
    Presence(Result<Box<PreparedEnvelope>, Failure>),
    RecvAck(RecvAck),
    Ping(Option<String>),
    /// A malformed frame of a known type.
    Misshapen(&'static str),
    /// A frame type from a later version.
    Unknown,
    /// A message that is not a frame.
    NoFrame,
    /// Over the size limit, and not read.
    TooLarge,
}

/// A well-formed envelope: the fields that the engine checks, and its text. The parsed JSON is not
/// kept.
#[derive(Debug)]
pub(crate) struct PreparedEnvelope {
    pub(crate) id: Ulid,
    pub(crate) realm: Hash,
    pub(crate) from: EnvelopeEndpoint,
    /// None for presence.
    pub(crate) to: Option<EnvelopeEndpoint>,
    pub(crate) ts: Ms,
    pub(crate) exp: Ms,
    pub(crate) anchor: Anchor,
    pub(crate) payload: RelayVisiblePayload,
    /// The fields used for pacing and waking. Set only for envelopes between hosted persons.
    pub(crate) mail: Option<SealedMailMetadata>,
    /// The size of the canonical JSON without the body, in bytes.
    pub(crate) header_bytes: usize,
    /// The body's size: in characters for a sealed body, or in bytes of canonical JSON for a
    /// presence.
    pub(crate) body_len: usize,
    /// SHA-256 of its canonical text.
    pub(crate) digest: [u8; 32],
    /// Whether the signature verifies under the key of the device that sent `hello` on this
    /// connection. Meaningless for any other sender, which is refused before signatures are
    /// checked.
    pub(crate) signed: bool,
    pub(crate) deliver: DeliverText,
}

/// What a directory relay sees of a sealed envelope's purpose.
#[derive(Debug)]
pub(crate) struct SealedMailMetadata {
    pub(crate) kind: SealedType,
    pub(crate) class: Class,
    pub(crate) agent: Option<SessionName>,
    pub(crate) reply_to: Option<Ulid>,
}

/// What is in an envelope, as far as a relay sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RelayVisiblePayload {
    /// An encrypted body.
    Sealed,
    /// A presence with this sequence number.
    Presence { seq: PresenceSeq, host_waits_since: Option<Ms> },
    /// An invalid presence body.
    NoPresence,
}

/// One end of an envelope.
#[derive(Debug)]
pub(crate) struct EnvelopeEndpoint {
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
}

impl PreparedEnvelope {
    fn of(checked: &Checked, signed: bool) -> Self {
        let text = checked.text();
        let sizes = (checked.header_bytes(), checked.body_len());
        Self::new(checked.envelope(), sizes, text.as_str(), text.digest(), signed)
    }

    fn new(
        envelope: &Envelope,
        (header_bytes, body_len): (usize, usize),
        text: &str,
        digest: [u8; 32],
        signed: bool,
    ) -> Self {
        let to_endpoint =
            |end: &End| EnvelopeEndpoint { person: end.person.clone(), device: end.device };
        Self {
            id: envelope.id,
            realm: envelope.realm,
            from: to_endpoint(&envelope.from),
            to: envelope.to().map(to_endpoint),
            ts: envelope.ts,
            exp: envelope.exp,
            anchor: envelope.anchor,
            payload: match &envelope.content {
                Content::Presence(presence) => RelayVisiblePayload::Presence {
                    seq: presence.seq,
                    host_waits_since: hosting::waits_since(
                        presence.features.iter().map(|feature| feature.as_str()),
                    ),
                },
                Content::Sealed(_) => RelayVisiblePayload::Sealed,
            },
            mail: match &envelope.content {
                Content::Sealed(sealed) if envelope.from.person.is_hosted() => {
                    Some(SealedMailMetadata {
                        kind: sealed.kind,
                        class: sealed.class,
                        agent: sealed.to.agent.clone(),
                        reply_to: sealed.reply_to,
                    })
                }
                _ => None,
            },
            // The size limit covers the header and the signature, which has a fixed size.
            header_bytes: header_bytes.saturating_add(SIG_MEMBER_BYTES),
            body_len,
            digest,
            signed,
            deliver: DeliverText::new(text),
        }
    }
}

/// A roster entry with a valid shape and size. Invalid JSON values are not kept while their frame
/// waits, because the parsed form can be a hundred times larger than the text.
#[derive(Debug)]
pub(crate) struct SubmittedRosterEntry {
    pub(crate) raw: Value,
    pub(crate) entry: Entry,
}

impl SubmittedRosterEntry {
    fn read(raw: Value) -> Result<Self, Failure> {
        let entry = Entry::read(&raw)?;
        Ok(Self { raw, entry })
    }
}

/// `"sig":"…"` and its comma.
const SIG_MEMBER_BYTES: usize = r#","sig":"""#.len() + 86;

/// A `deliver` frame containing the envelope's canonical text. It is built once, and used both to
/// store and to send the envelope.
#[derive(Clone, Debug)]
pub(crate) struct DeliverText {
    frame: Arc<str>,
    env: usize,
}

impl DeliverText {
    pub(crate) fn new(env: &str) -> Self {
        Self { frame: text::deliver(env).into(), env: env.len() }
    }

    pub(crate) fn frame(&self) -> Arc<str> {
        Arc::clone(&self.frame)
    }

    /// The envelope's canonical text.
    pub(crate) fn envelope_text(&self) -> &str {
        // The envelope is the frame's last member, before the closing brace.
        let end = self.frame.len().saturating_sub(1);
        self.frame.get(end.saturating_sub(self.env)..end).unwrap_or_default()
    }
}

impl PreparedFrame {
    /// Returns the frame's type, or `other` for an unknown type or a message that is not a frame.
    #[must_use]
    pub fn frame_type(&self) -> &'static str {
        match &self.kind {
            PreparedFrameKind::Hello { .. } => "hello",
            PreparedFrameKind::Directory(asked) => asked.ask.frame_type(),
            PreparedFrameKind::Join(_) => "join",
            PreparedFrameKind::Append { .. } => "roster.append",
            PreparedFrameKind::Return { .. } => "roster.return",
            PreparedFrameKind::Sync { .. } => "roster.sync",
            PreparedFrameKind::Send(_) => "send",
            PreparedFrameKind::Presence(_) => "presence",
            PreparedFrameKind::RecvAck(_) => "recv.ack",
            PreparedFrameKind::Ping(_) => "ping",
            PreparedFrameKind::Misshapen(t) => t,
            PreparedFrameKind::Unknown
            | PreparedFrameKind::NoFrame
            | PreparedFrameKind::TooLarge => "other",
        }
    }

    /// Returns the IDs of the account service keys that the frame needs.
    pub(crate) fn key_ids(&self) -> &[String] {
        match &self.kind {
            PreparedFrameKind::Directory(asked) => &asked.kids,
            _ => &[],
        }
    }

    /// Represents a binary message, which is never a valid frame.
    #[must_use]
    pub fn binary() -> Self {
        Self { id: None, kind: PreparedFrameKind::NoFrame }
    }

    /// Represents a message over the size limit, which the socket did not read.
    #[must_use]
    pub fn too_large() -> Self {
        Self { id: None, kind: PreparedFrameKind::TooLarge }
    }
}

/// Prepares the frames of one connection, in order.
#[derive(Clone, Debug)]
pub struct FramePreparer {
    challenge: Challenge,
    /// The device that signed a `hello` on this connection.
    signer: Option<DeviceVerifyingKey>,
}

impl FramePreparer {
    /// Creates a preparer for a connection that was challenged with the relay's origin and this
    /// nonce.
    #[must_use]
    pub fn new(relay: impl Into<String>, nonce: Nonce32) -> Self {
        Self { challenge: Challenge { relay: relay.into(), nonce }, signer: None }
    }

    /// Frees the memory that speeds up a busy device's signature checks. Call it periodically; a
    /// device that is still busy soon gets it back.
    pub fn release_tables(&mut self) {
        if let Some(signer) = &mut self.signer {
            signer.release_tables();
        }
    }

    /// Prepares one text message. Its size was bounded by the socket.
    ///
    /// Cost: linear, and one signature check for a `hello`, a `send` or a `presence`.
    #[must_use]
    pub fn prepare(&mut self, text: &[u8]) -> PreparedFrame {
        if let Some(ready) = self.prepare_canonical_send(text) {
            let id = Req::parse(ready.id.as_str()).ok();
            return PreparedFrame { id, kind: PreparedFrameKind::Send(Ok(ready)) };
        }
        let frame = match ClientFrame::parse(text, FRAME_BYTES) {
            Ok(frame) => frame,
            Err(FrameError::NoFrame) => return PreparedFrame::binary(),
            Err(FrameError::Shape { t, id, .. }) => {
                return PreparedFrame { id, kind: PreparedFrameKind::Misshapen(t) };
            }
        };
        let mut id = frame.nack_id();
        let kind = match frame {
            ClientFrame::Hello(hello) => self.prepare_hello(Hello::Roster(hello)),
            ClientFrame::HostedHello(hello) => self.prepare_hello(Hello::Hosted(hello)),
            ClientFrame::Directory(request) => {
                PreparedFrameKind::Directory(Box::new(PreparedDirRequest::read(*request)))
            }
            ClientFrame::Join(join) => PreparedFrameKind::Join(join),
            ClientFrame::RosterAppend(RosterAppend { req, entry }) => PreparedFrameKind::Append {
                req,
                entry: SubmittedRosterEntry::read(entry).map(Box::new),
            },
            ClientFrame::RosterReturn(RosterAppend { req, entry }) => PreparedFrameKind::Return {
                req,
                entry: SubmittedRosterEntry::read(entry).map(Box::new),
            },
            ClientFrame::RosterSync(sync) => {
                PreparedFrameKind::Sync { req: sync.req, after: sync.after }
            }
            ClientFrame::Send(env) => PreparedFrameKind::Send(self.prepare_envelope(env)),
            ClientFrame::Presence(env) => PreparedFrameKind::Presence(self.prepare_presence(env)),
            ClientFrame::RecvAck(ack) => PreparedFrameKind::RecvAck(ack),
            ClientFrame::Ping(ping) => {
                PreparedFrameKind::Ping(ping.id.map(|id| id.as_str().to_owned()))
            }
            ClientFrame::Unknown => match PreparedDirRequest::read_changes(text) {
                Some(request) => {
                    id = Some(request.req.clone());
                    PreparedFrameKind::Directory(Box::new(request))
                }
                None => PreparedFrameKind::Unknown,
            },
        };
        PreparedFrame { id, kind }
    }

    /// The fast path for a `send` in this implementation's own serialization, with the envelope
    /// exactly as signed. It covers nearly every expensive frame.
    fn prepare_canonical_send(&mut self, text: &[u8]) -> Option<Box<PreparedEnvelope>> {
        let text = str::from_utf8(text).ok().filter(|text| text.len() <= FRAME_BYTES)?;
        let env = text.strip_prefix(r#"{"t":"send","env":"#)?.strip_suffix('}')?;
        let canonical_envelope = Written::recognise(env)?;
        let is_signature_valid = self.signer.as_mut().is_some_and(|signer| {
            signer.machine == canonical_envelope.envelope().from.device
                && signer.verify(&canonical_envelope.signed_pieces(), canonical_envelope.sig())
        });
        let sizes = (canonical_envelope.header_bytes(), canonical_envelope.body_len());
        Some(Box::new(PreparedEnvelope::new(
            canonical_envelope.envelope(),
            sizes,
            env,
            sha256(env)?,
            is_signature_valid,
        )))
    }

    fn prepare_hello(&mut self, hello: Hello) -> PreparedFrameKind {
        let machine = *hello.machine();
        let has_valid_signature = hello.check_signature(&self.challenge).is_ok();
        // Later envelopes on this connection must name this device or are refused. If the engine
        // refuses the `hello`, it also refuses everything after it.
        self.signer = if has_valid_signature { DeviceVerifyingKey::of(machine) } else { None };
        PreparedFrameKind::Hello { hello, signed: has_valid_signature }
    }

    fn prepare_envelope(&self, env: Value) -> Result<Box<PreparedEnvelope>, Failure> {
        Checked::read(env).map(|checked| self.prepare_checked(&checked))
    }

    fn prepare_checked(&self, checked: &Checked) -> Box<PreparedEnvelope> {
        let is_signature_valid =
            self.sender_key(checked.envelope()).is_some_and(|key| checked.signature_verdict(key));
        Box::new(PreparedEnvelope::of(checked, is_signature_valid))
    }

    /// Prepares a presence. An invalid payload must be reported only after the header and signature
    /// checks, so it is swapped for a placeholder to let the rest of the envelope parse.
    fn prepare_presence(&self, env: Value) -> Result<Box<PreparedEnvelope>, Failure> {
        let fault = match Checked::read(env.clone()) {
            Ok(checked) => return Ok(self.prepare_checked(&checked)),
            Err(fault) => fault,
        };
        let mut placeholder_envelope = env.clone();
        let Some(members) = placeholder_envelope.as_object_mut() else { return Err(fault) };
        let body = members.insert("body".to_owned(), empty_presence()).unwrap_or_default();
        let checked = Checked::read(placeholder_envelope)?;
        let is_signature_valid = self
            .sender_key(checked.envelope())
            .is_some_and(|key| key.verify_value(Domain::Envelope, &env));
        let prepared_envelope = PreparedEnvelope::of(&checked, is_signature_valid);
        let body_len = jcs::canonical(&body)?.len();
        Ok(Box::new(PreparedEnvelope {
            payload: RelayVisiblePayload::NoPresence,
            body_len,
            ..prepared_envelope
        }))
    }

    /// Returns the key of this connection's device, if that device is the sender.
    fn sender_key(&self, envelope: &Envelope) -> Option<&PublicKey> {
        let DeviceVerifyingKey { machine, key, .. } = self.signer.as_ref()?;
        (envelope.from.device == *machine).then_some(key)
    }
}

/// The smallest payload that is a presence.
fn empty_presence() -> Value {
    json!({"seq": 0, "label": "x", "sessions": [], "features": []})
}

/// Gives the same result as [`Written::digest`], but faster on processors without SHA instructions.
fn sha256(text: &str) -> Option<[u8; 32]> {
    digest::digest(&digest::SHA256, text.as_bytes()).as_ref().try_into().ok()
}
