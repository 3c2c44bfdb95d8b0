//! Checks a message's own members, in the order of SCP's section 7.3.

use std::path::Path;

use messaging_core::ids::SessionAddress;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::envelope::{PLAIN_TEXT, ScpDataClass, ScpMessageKind, ScpMessageMetadata};
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::limits::{ATTACHMENTS, BODY_BYTES, MONTH_S, WEEK_S};
use crate::params::{ScpUnsupportedParam, ScpWaitSeconds, parse_enum, refuse_secret};
use crate::protocol::hash;
use crate::store::ScpParticipant;

#[derive(Deserialize)]
#[serde(untagged)]
enum ScpRecipientsParam {
    One(String),
    Many(Vec<String>),
}

#[derive(Deserialize)]
#[serde(untagged)]
enum ScpAttachmentParam {
    Path(String),
    Object { path: String },
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpSendParams {
    to: Option<ScpRecipientsParam>,
    body: Option<String>,
    kind: Option<String>,
    thread: Option<String>,
    reply_to: Option<String>,
    data_class: Option<String>,
    attachments: Vec<ScpAttachmentParam>,
    client_id: Option<String>,
    ttl_s: Option<u64>,
    mime: Option<String>,
    require_reply: bool,
    live: ScpUnsupportedParam,
    /// For `ask`.
    pub(crate) wait_s: Option<ScpWaitSeconds>,
    /// Any member that only the server sets.
    #[serde(
        rename = "from",
        alias = "id",
        alias = "seq",
        alias = "hop",
        alias = "created_at",
        alias = "auth",
        alias = "expires_at",
        alias = "relation"
    )]
    server_only: Option<IgnoredAny>,
}

/// A message that has passed the checks that need no other endpoint.
pub(super) struct ScpMessageDraft {
    pub(super) to: Vec<String>,
    pub(super) body: String,
    pub(super) thread: Option<String>,
    pub(super) reply_to: Option<String>,
    pub(super) client_id: Option<String>,
    pub(super) requires_reply: bool,
    pub(super) extension: ScpMessageMetadata,
}

fn require(holds: bool, rule: &str) -> ScpResult<()> {
    if holds { Ok(()) } else { Err(ScpError::invalid(rule)) }
}

impl ScpMessageDraft {
    pub(super) fn new(
        sender: &ScpParticipant,
        params: ScpSendParams,
        is_ask: bool,
    ) -> ScpResult<Self> {
        let ScpSendParams { thread, reply_to, client_id, ttl_s, mime, require_reply, .. } = params;
        require(
            params.server_only.is_none(),
            "from, id, seq, hop, created_at, auth, expires_at and relation are set by the server",
        )?;
        params.live.refuse_if_set("live")?;
        let attachments = validate_attachments(sender, params.attachments)?;
        require(
            client_id.as_ref().is_none_or(|id| (1..=128).contains(&id.chars().count())),
            "client_id has 1 to 128 characters",
        )?;

        let body = params.body.unwrap_or_default();
        require(!body.is_empty(), "body is required, and must not be empty")?;
        if body.len() > BODY_BYTES {
            return Err(
                ScpErrorKind::TooLarge.error(format!("body has at most {BODY_BYTES} bytes"))
            );
        }

        let kind = parse_enum("kind", params.kind.as_deref())?.unwrap_or_default();
        let kind = if is_ask { ScpMessageKind::Request } else { kind };
        let data_class = parse_enum("data_class", params.data_class.as_deref())?;
        require(
            !require_reply || kind == ScpMessageKind::Request,
            "require_reply is only for requests",
        )?;
        require(
            mime.as_ref().is_none_or(|mime| mime.len() <= 64),
            "mime has at most 64 characters",
        )?;
        require(
            ttl_s.is_none_or(|ttl| (1..=MONTH_S).contains(&ttl)),
            "ttl_s is from 1 second to 30 days",
        )?;
        for text in attachments.iter().chain([&body]) {
            refuse_secret(text)?;
        }

        let to = match params.to {
            Some(ScpRecipientsParam::One(to)) => vec![to],
            Some(ScpRecipientsParam::Many(to)) => to,
            None => Vec::new(),
        };
        let claims = sender.claims();
        let metadata = ScpMessageMetadata {
            kind: Some(kind),
            mime,
            data_class,
            ttl_s,
            attachments,
            harness: claims.harness,
            model: claims.model,
            tty: claims.tty,
            hop: None,
            reply_to: None,
        };
        Ok(Self {
            to,
            body,
            thread,
            reply_to,
            client_id,
            requires_reply: require_reply,
            extension: metadata,
        })
    }

    /// Returns the hashes by which a repeat is recognized; none without a `client_id`. The first is of
    /// the message's meaning. The second is of its spelling, which released versions stored.
    pub(super) fn dedup_digests(
        &self,
        sender: &ScpParticipant,
        thread: &str,
        parent_id: Option<&String>,
        to: &[SessionAddress],
    ) -> ScpResult<Vec<String>> {
        if self.client_id.is_none() {
            return Ok(Vec::new());
        }
        let raw_metadata = &self.extension;
        let mut normalized_metadata = ScpMessageMetadata {
            kind: raw_metadata.kind,
            mime: raw_metadata.mime.clone().filter(|mime| mime != PLAIN_TEXT),
            data_class: raw_metadata.data_class.filter(|class| *class != ScpDataClass::default()),
            ttl_s: raw_metadata.ttl_s.filter(|ttl| *ttl != WEEK_S),
            attachments: raw_metadata.attachments.clone(),
            ..ScpMessageMetadata::default()
        };
        normalized_metadata.attachments.sort();

        let digest = |(extension, parent)| {
            let digest_input = serde_json::to_value((extension, &self.body, thread, parent, to))?;
            // Include the session key, so that a short body cannot be guessed from the stored hash.
            Ok(hash(&format!("{} {digest_input}", sender.key.as_str())))
        };
        [(&normalized_metadata, parent_id), (raw_metadata, self.reply_to.as_ref())]
            .into_iter()
            .map(digest)
            .collect()
    }

    pub(super) fn must_stay_local(&self) -> bool {
        self.extension.data_class == Some(ScpDataClass::Private)
            || !self.extension.attachments.is_empty()
    }
}

fn validate_attachments(
    sender: &ScpParticipant,
    attached: Vec<ScpAttachmentParam>,
) -> ScpResult<Vec<String>> {
    let paths: Vec<String> = attached
        .into_iter()
        .map(|(ScpAttachmentParam::Path(path) | ScpAttachmentParam::Object { path })| path)
        .collect();
    let is_below_cwd = |real: &Path| {
        sender
            .cwd
            .as_ref()
            .and_then(|cwd| Path::new(cwd).canonicalize().ok())
            .is_some_and(|cwd| real.starts_with(cwd))
    };
    let is_allowed = |path: &String| {
        path.starts_with('/')
            && Path::new(path)
                .canonicalize()
                .is_ok_and(|real| sender.is_human() || is_below_cwd(&real))
    };
    require(
        paths.len() <= ATTACHMENTS && paths.iter().all(is_allowed),
        "attachments are at most 16 absolute paths that exist below the sender's cwd",
    )?;
    Ok(paths)
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn an_attachment_cannot_leave_the_senders_folder_by_dots_or_a_link() {
        let root = tempfile::tempdir().unwrap();
        let cwd = root.path().join("cwd");
        std::fs::create_dir(&cwd).unwrap();
        std::os::unix::fs::symlink(root.path(), cwd.join("link")).unwrap();
        let sender = ScpParticipant {
            cwd: Some(cwd.display().to_string()),
            ..ScpParticipant::new("api".parse().unwrap(), "codex").unwrap()
        };
        for (name, is_allowed) in [(".", true), ("..", false), ("link", false), ("missing", false)]
        {
            let path = ScpAttachmentParam::Path(cwd.join(name).display().to_string());
            assert_eq!(validate_attachments(&sender, vec![path]).is_ok(), is_allowed, "{name}");
        }
    }
}
