//! A directory request as prepared by a connection's task: its objects are parsed, and the keys
//! that it needs are listed.
//! Spec: §15.10

use messaging_core::code::Failure;
use messaging_core::directory::{Authority, JellyToken, KeysStatement, LogEntry, XWingCompanion};
use messaging_core::ids::Req;
use messaging_core::json;
use messaging_core::limits::PRE_AUTH_FRAME_BYTES;
use messaging_wire::directory::{DirAsk, DirRequest};
use serde_json::Value;

use super::changes::ChangesRequest;

/// A request, ready for the engine.
#[derive(Debug)]
pub(crate) struct PreparedDirRequest {
    pub(crate) req: Req,
    pub(crate) ask: DirRequestBody,
    /// The IDs of the account service keys that its tokens name.
    pub(crate) kids: Vec<String>,
}

/// The request's content. A parse error is kept and reported later, so that errors come in the
/// specified order of checks.
#[derive(Debug)]
pub(crate) enum DirRequestBody {
    Bind(Result<Box<LogEntry>, Failure>),
    Append(Result<Box<LogEntry>, Failure>),
    Keys(Result<Box<SubmittedKeys>, Failure>),
    Erase {
        entries: Result<Vec<LogEntry>, Failure>,
        token: String,
    },
    Changes(Result<ChangesRequest, Failure>),
    /// Everything without a signed object.
    Plain(DirAsk),
}

/// The contents of `dir.keys`, not yet verified.
#[derive(Debug)]
pub(crate) struct SubmittedKeys {
    pub(crate) statement: KeysStatement,
    /// Present exactly if the statement is marked.
    pub(crate) companion: Option<XWingCompanion>,
}

impl SubmittedKeys {
    fn read(raw: &Value, companion: &Value) -> Result<Self, Failure> {
        let statement = KeysStatement::read(raw)?;
        let companion =
            statement.seq.is_marked().then(|| XWingCompanion::read(companion)).transpose()?;
        Ok(Self { statement, companion })
    }
}

impl PreparedDirRequest {
    /// Parses `dir.changes`, which only auditors send. Returns `None` for another frame.
    pub(crate) fn read_changes(text: &[u8]) -> Option<Self> {
        let frame = json::parse(text, PRE_AUTH_FRAME_BYTES).ok()?;
        if frame.get("t")? != "dir.changes" {
            return None;
        }

        let req = Req::parse(frame.get("req")?.as_str()?).ok()?;
        let ask = DirRequestBody::Changes(ChangesRequest::read(&frame));
        Some(Self { req, ask, kids: Vec::new() })
    }

    pub(crate) fn read(DirRequest { req, ask }: DirRequest) -> Self {
        let read_entry = |raw: &Value| LogEntry::read(raw).map(Box::new);
        let request_body = match ask {
            DirAsk::Bind(raw) => DirRequestBody::Bind(read_entry(&raw)),
            DirAsk::Append(raw) => DirRequestBody::Append(read_entry(&raw)),
            DirAsk::Keys { stmt, xwing } => DirRequestBody::Keys(
                SubmittedKeys::read(&stmt, &xwing.unwrap_or_default()).map(Box::new),
            ),
            DirAsk::Erase { entries, token } => DirRequestBody::Erase {
                entries: entries.iter().map(LogEntry::read).collect(),
                token,
            },
            plain => DirRequestBody::Plain(plain),
        };
        let key_ids = request_body.key_ids();
        Self { req, ask: request_body, kids: key_ids }
    }
}

impl DirRequestBody {
    /// The frame's name.
    pub(crate) fn frame_type(&self) -> &'static str {
        match self {
            Self::Bind(_) => "dir.bind",
            Self::Append(_) => "dir.append",
            Self::Keys(_) => "dir.keys",
            Self::Erase { .. } => "dir.erase",
            Self::Changes(_) => "dir.changes",
            Self::Plain(ask) => ask.t(),
        }
    }

    /// Whether it may change a row.
    pub(crate) fn may_write(&self) -> bool {
        match self {
            Self::Bind(_) | Self::Append(_) | Self::Keys(_) | Self::Erase { .. } => true,
            Self::Changes(_) => false,
            Self::Plain(ask) => {
                matches!(ask, DirAsk::Discoverable(_) | DirAsk::Arm(_) | DirAsk::Disarm)
            }
        }
    }

    fn key_ids(&self) -> Vec<String> {
        let mut key_ids: Vec<String> = Vec::new();
        let mut add_token_key = |token: &str| {
            if let Ok(token) = JellyToken::decode(token)
                && !key_ids.iter().any(|kid| kid == token.kid())
            {
                key_ids.push(token.kid().to_owned());
            }
        };
        let mut add_entry_key = |entry: &LogEntry| {
            if let Authority::Jelly { token } = entry.authority() {
                add_token_key(token);
            }
        };
        match self {
            Self::Bind(Ok(entry)) | Self::Append(Ok(entry)) => add_entry_key(entry),
            Self::Erase { entries, token } => {
                for entry in entries.iter().flatten() {
                    add_entry_key(entry);
                }
                add_token_key(token);
            }
            _ => {}
        }
        key_ids
    }
}
