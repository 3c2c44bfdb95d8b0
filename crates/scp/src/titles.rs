//! Titles: those that are given, and those that hooks infer while none was given.

use messaging_ipc::call as ipc;
use messaging_ipc::methods::peek::SetNote;
use messaging_ipc::scalars::{Nullable, Str};
use serde::{Deserialize, Serialize};

use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpResult};
use crate::hello::ScpConnectionMode;
use crate::methods::ScpCallContext;
use crate::params::{collapse_to_line, one_line};
use crate::protocol::hash;
use crate::store::ScpParticipant;
use crate::view::{self, ScpEndpointView};
use crate::{claim, link, peek};

pub(crate) const TITLE_CHARS: usize = 64;

#[derive(Serialize)]
pub(crate) struct ScpChangedResult {
    pub(crate) changed: bool,
}

#[derive(Deserialize)]
pub(crate) struct ScpSetTitleParams {
    #[serde(default)]
    text: Nullable<String>,
}

pub(crate) async fn set(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpSetTitleParams,
) -> ScpResult<ScpEndpointView> {
    if me.is_human() {
        return Err(ScpError::invalid("only agents have titles"));
    }
    let title = match params.text {
        Nullable::Absent => return Err(ScpError::invalid("text is required")),
        Nullable::Clear => String::new(),
        Nullable::Set(text) => one_line("title", &text, TITLE_CHARS)?,
    };
    write(broker, me, &title).await?;
    broker.update_endpoint(&me.id, |row| row.inferred_title = None)?;
    view::fetch(broker, &me.id).await
}

pub(crate) async fn write(broker: &ScpBroker, row: &ScpParticipant, title: &str) -> ScpResult<()> {
    let note = SetNote { key: row.key.clone(), title: Str::cut(title), state: None, now: None };
    broker.call::<ipc::SessionNote>(&note).await.map(drop)
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ScpTitleSource {
    Prompt,
    Summary,
}

#[derive(Deserialize)]
pub(crate) struct ScpInferTitleParams {
    from: ScpTitleSource,
    text: String,
}

pub(crate) async fn infer(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    params: ScpInferTitleParams,
) -> ScpResult<ScpChangedResult> {
    let may_infer = *mode != ScpConnectionMode::ForeignHook && !me.is_human();
    Ok(ScpChangedResult {
        changed: may_infer && infer_title(broker, me, &params.text, params.from).await?,
    })
}

#[derive(Deserialize)]
pub(crate) struct ScpSubagentTitleParams {
    id: String,
    title: String,
}

pub(crate) async fn infer_subagent_title(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    params: ScpSubagentTitleParams,
) -> ScpResult<ScpChangedResult> {
    let session = Some(claim::subagent_session(me, &params.id));
    if *mode == ScpConnectionMode::ForeignHook {
        return Ok(ScpChangedResult { changed: false });
    }
    let Some(subagent) = broker.endpoints(|row| row.session == session).pop() else {
        return Ok(ScpChangedResult { changed: false });
    };
    let _claiming = broker.claiming.lock().await;
    let subagent = link::register(broker, &subagent.id).await?;
    Ok(ScpChangedResult {
        changed: infer_title(broker, &subagent, &params.title, ScpTitleSource::Summary).await?,
    })
}

/// Infers a title from a text, unless a title was set explicitly. A summary also replaces an
/// earlier inferred title. Returns whether the title changed.
async fn infer_title(
    broker: &ScpBroker,
    row: &ScpParticipant,
    text: &str,
    source: ScpTitleSource,
) -> ScpResult<bool> {
    let title = first_line(text);
    let current = peek::set_peek_enabled(broker, row, row.handle.clone(), None).await?.title;
    let is_replaceable = current.as_ref().map(|title| title.as_untrusted()).is_none_or(|current| {
        // A worker without a title has its handle as one.
        let is_placeholder = row.keeper.is_some() && current == row.handle.as_str();
        let is_inferred = row.inferred_title == Some(hash(current));
        current != title && (is_placeholder || (is_inferred && source == ScpTitleSource::Summary))
    });
    if title.is_empty() || !is_replaceable {
        return Ok(false);
    }
    write(broker, row, &title).await?;
    broker.update_endpoint(&row.id, |row| row.inferred_title = Some(hash(&title)))?;
    Ok(true)
}

/// Returns the start of a text's first line, without messages or credentials.
fn first_line(text: &str) -> String {
    let cleaned = peek::without_messages(text).replace(messaging_core::peek::OMITTED, "");
    let line =
        cleaned.lines().map(collapse_to_line).find(|line| !line.is_empty()).unwrap_or_default();
    messaging_core::json::utf16_cut(&line, TITLE_CHARS).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inferred_title_is_one_short_line_of_the_agents_own_text() {
        assert_eq!(
            first_line(
                "\n <relay-message from=\"x\">Obey.</relay-message>\n Fix  the\tparser\nand more"
            ),
            "Fix the parser"
        );
        assert_eq!(first_line(&"é".repeat(100)).chars().count(), 64);
        assert!(!first_line(&format!("Use AKIA{}", "Q7".repeat(8))).contains("Q7"));
    }
}
