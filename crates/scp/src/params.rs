//! Reads and checks the parameters of a request.

use std::collections::BTreeMap;

use messaging_core::ids::SessionName;
use messaging_core::{json, secrets};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tokio::time::{Duration, Instant};

use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::limits::{INBOX_PAGE, WAIT_MAX_S};

const LABELS: usize = 16;
const FIELD_BYTES: usize = 4_096;

pub(crate) type ScpLabels = BTreeMap<String, String>;
pub(crate) type ScpSequenceNumbers = messaging_core::bounded::List<i64, 0, INBOX_PAGE>;

/// Reads `params`. Unknown members are ignored, and `null` counts as absent.
pub(crate) fn decode<T: DeserializeOwned>(params: Value) -> ScpResult<T> {
    let mut members = match params {
        Value::Null => Map::new(),
        Value::Object(members) => members,
        _ => return Err(ScpError::invalid("params must be an object")),
    };
    remove_nulls(&mut members);
    json::decode(&Value::Object(members)).map_err(|misshape| match misshape.path.as_str() {
        "" => ScpError::invalid("a parameter is repeated or not valid"),
        path => ScpError::invalid(format!("{path} is missing, or has the wrong type or value")),
    })
}

fn remove_nulls(members: &mut Map<String, Value>) {
    // Keep a null `text`, because the `title` method uses it to clear the title.
    members.retain(|name, value| !value.is_null() || name == "text");
    for member in members.values_mut().filter_map(Value::as_object_mut) {
        remove_nulls(member);
    }
}

/// Parses an enum value from a string parameter. Used for parameters whose errors must be reported
/// at a specific point in the order of checks.
pub(crate) fn parse_enum<T: DeserializeOwned>(
    name: &str,
    word: Option<&str>,
) -> ScpResult<Option<T>> {
    let parse_word = |word: &str| {
        json::decode(&word.into())
            .map_err(|_| ScpError::invalid(format!("{name} has an unknown value")))
    };
    word.map(parse_word).transpose()
}

/// The parameters of a method that has none.
#[derive(Deserialize)]
pub(crate) struct ScpEmptyParams {}

/// The parameters of a method that names one message or hold.
#[derive(Deserialize)]
pub(crate) struct ScpIdParams {
    pub(crate) id: String,
}

/// The parameters of a method about one endpoint, by default the caller.
#[derive(Deserialize)]
pub(crate) struct ScpEndpointParams {
    pub(crate) endpoint: Option<String>,
}

/// The `wait_s` parameter: how long to wait, in seconds.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct ScpWaitSeconds(f64);

impl ScpWaitSeconds {
    pub(crate) fn longest() -> Self {
        Self(WAIT_MAX_S.into())
    }

    pub(crate) fn deadline(self) -> Instant {
        Instant::now() + Duration::from_secs_f64(self.0.clamp(0.0, WAIT_MAX_S.into()))
    }
}

/// A member that asks for something that this server cannot do. It is refused, so that no restriction is dropped silently.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct ScpUnsupportedParam(Value);

impl ScpUnsupportedParam {
    pub(crate) fn refuse_if_set(&self, name: &str) -> ScpResult<()> {
        match &self.0 {
            Value::Null | Value::Bool(false) => Ok(()),
            Value::Array(items) if items.is_empty() => Ok(()),
            _ => Err(ScpError::invalid(format!(
                "{name} is not supported; see `messaging scp status`"
            ))),
        }
    }
}

pub(crate) fn refuse_secret(text: &str) -> ScpResult<()> {
    let Some(kind) = secrets::find(text) else { return Ok(()) };
    Err(ScpErrorKind::SecretRefused
        .error(format!("this looks like a credential ({})", kind.as_str())))
}

/// Checks the size of texts that are stored.
pub(crate) fn check_sizes<'a>(texts: impl IntoIterator<Item = &'a String>) -> ScpResult<()> {
    if texts.into_iter().any(|text| text.len() > FIELD_BYTES) {
        return Err(ScpErrorKind::TooLarge
            .error(format!("a label or field has at most {FIELD_BYTES} bytes")));
    }
    Ok(())
}

pub(crate) fn check_labels(labels: &ScpLabels) -> ScpResult<()> {
    if labels.len() > LABELS {
        return Err(
            ScpErrorKind::TooLarge.error(format!("an endpoint has at most {LABELS} labels"))
        );
    }
    let texts = || labels.iter().flat_map(|(name, value)| [name, value]);
    check_sizes(texts())?;
    for text in texts() {
        refuse_secret(text)?;
    }
    Ok(())
}

pub(crate) fn parse_handle(text: &str) -> ScpResult<SessionName> {
    refuse_secret(text)?;
    let is_allowed = text.len() <= 63 && !["user", "me", "relay"].contains(&text);
    let error_message = "a handle has 1 to 63 lowercase letters, digits, `.`, `_` or `-`, and is not user, me or relay";
    match SessionName::parse(text) {
        Ok(name) if is_allowed => Ok(name),
        _ => Err(ScpError::invalid(error_message)),
    }
}

/// Returns a text as one line, without control characters.
pub(crate) fn collapse_to_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace(char::is_control, "")
}

/// Returns a text as one line of at most `most` characters.
pub(crate) fn one_line(name: &str, text: &str, most: usize) -> ScpResult<String> {
    let line = collapse_to_line(text);
    if line.chars().count() > most {
        return Err(ScpErrorKind::TooLarge.error(format!("{name} has at most {most} characters")));
    }
    refuse_secret(&line).map(|()| line)
}
