//! Reads the members of a request, and of the daemon's answers. A member of the wrong type is `invalid_params`.

use messaging_core::secrets;
use messaging_core::time::Ms;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{Duration, Instant};

use crate::error::{Error, Result};

pub(crate) trait Members {
    /// Reads an optional member; `null` counts as absent.
    fn opt<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>>;

    fn need<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        self.opt(name)?.ok_or_else(|| Error::invalid(format!("{name} is required")))
    }

    fn or_default<T: DeserializeOwned + Default>(&self, name: &str) -> Result<T> {
        Ok(self.opt(name)?.unwrap_or_default())
    }

    fn flag(&self, name: &str) -> Result<bool> {
        self.or_default(name)
    }

    fn word(&self, name: &str, words: &[&str]) -> Result<Option<String>> {
        match self.opt::<String>(name)? {
            Some(word) if !words.contains(&&*word) => {
                Err(Error::invalid(format!("{name} must be one of {}", words.join(", "))))
            }
            word => Ok(word),
        }
    }

    /// Returns when `wait_s` is over; it is at most 50 s.
    fn deadline(&self, default: f64) -> Result<Instant> {
        Ok(Instant::now()
            + Duration::from_secs_f64(self.opt("wait_s")?.unwrap_or(default).clamp(0.0, 50.0)))
    }

    fn seqs(&self, name: &str) -> Result<Vec<i64>> {
        Some(self.or_default::<Vec<i64>>(name)?)
            .filter(|seqs| seqs.len() <= 100)
            .ok_or_else(|| Error::invalid(format!("{name} holds at most 100")))
    }

    /// Refuses members that ask for what this server cannot do. A restriction is never dropped silently.
    fn refuse(&self, names: &[&str]) -> Result<()> {
        for name in names {
            let is_empty =
                |value: &Value| *value == false || value.as_array().is_some_and(Vec::is_empty);
            if self.opt::<Value>(name)?.is_some_and(|value| !is_empty(&value)) {
                return Err(Error::invalid(format!(
                    "{name} is not supported; see `messaging scp status`"
                )));
            }
        }
        Ok(())
    }
}

impl Members for Value {
    fn opt<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        Option::deserialize(&self[name])
            .map_err(|_| Error::invalid(format!("{name} has the wrong type")))
    }
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn ms(value: &Value) -> Ms {
    Ms(value.as_u64().unwrap_or(0))
}

/// Removes the members that are `null`: optional ones have to be absent.
pub(crate) fn present(mut value: Value) -> Value {
    value
        .as_object_mut()
        .into_iter()
        .for_each(|members| members.retain(|_, member| !member.is_null()));
    value
}

/// Adds the members of `more` that are not `null`.
pub(crate) fn with(mut value: Value, more: Value) -> Value {
    if let (Some(members), Value::Object(more)) = (value.as_object_mut(), present(more)) {
        members.extend(more);
    }
    value
}

pub(crate) fn refuse_secret(text: &str) -> Result<()> {
    secrets::find(text).map_or(Ok(()), |kind| {
        Err(Error::new(
            "secret_refused",
            format!("this looks like a credential ({})", kind.as_str()),
        ))
    })
}

/// Returns a text as one line of at most `most` characters.
pub(crate) fn one_line(name: &str, text: &str, most: usize) -> Result<String> {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ").replace(char::is_control, "");
    if line.chars().count() > most {
        return Err(Error::new("too_large", format!("{name} has at most {most} characters")));
    }
    refuse_secret(&line).map(|()| line)
}
