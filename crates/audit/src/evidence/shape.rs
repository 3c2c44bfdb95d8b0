//! Evidence as JSON: one object, with the name of the lie and its parts side by side.

use messaging_core::code::Failure;
use messaging_core::directory::{LogEntry, PersonHead, PersonView};
use messaging_core::json;
use messaging_core::time::Ms;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{DirectoryMisbehavior, MisbehaviorEvidence, PersonCommitment, ServedPersonData};

/// Maximum evidence file size. A person's whole view is at most one frame, and everything else is
/// small.
const EVIDENCE_BYTES: usize = 8 * 1_048_576;

impl MisbehaviorEvidence {
    /// Parses an evidence file. Use [`verify`](Self::verify) to check what it proves.
    ///
    /// Errors: `invalid_request`.
    pub fn read(text: &[u8]) -> Result<Self, Failure> {
        Self::from_value(&json::parse(text, EVIDENCE_BYTES)?)
    }

    /// Parses evidence that is embedded in another document.
    ///
    /// Errors: `invalid_request`.
    pub fn from_value(raw: &Value) -> Result<Self, Failure> {
        let kind =
            raw.get("kind").and_then(Value::as_str).ok_or(Failure::invalid("evidence.kind"))?;
        Ok(Self {
            realm: part(raw, "realm")?,
            rotations: some(raw, "rotations")?.unwrap_or_default(),
            found_at: Ms(part(raw, "foundAt")?),
            lie: lie(kind, raw)?,
        })
    }

    /// Serializes the evidence in its file format.
    #[must_use]
    pub fn to_value(&self) -> Value {
        let mut members = parts(&self.lie);
        members.insert("kind".to_owned(), json!(self.lie.kind()));
        members.insert("realm".to_owned(), json!(self.realm));
        members.insert("foundAt".to_owned(), json!(self.found_at));
        if !self.rotations.is_empty() {
            members.insert("rotations".to_owned(), json!(self.rotations));
        }
        Value::Object(members)
    }
}

fn lie(kind: &str, raw: &Value) -> Result<DirectoryMisbehavior, Failure> {
    Ok(match kind {
        "fork" => DirectoryMisbehavior::Fork {
            older: part(raw, "older")?,
            newer: part(raw, "newer")?,
            epoch: some(raw, "epoch")?,
        },
        "epochs" => DirectoryMisbehavior::Epochs {
            earlier: Box::new(part(raw, "earlier")?),
            later: Box::new(part(raw, "later")?),
        },
        "date" => DirectoryMisbehavior::Date { sth: part(raw, "sth")?, head: part(raw, "head")? },
        "person" => DirectoryMisbehavior::Person {
            earlier: Box::new(committed(raw, "earlier")?),
            later: Box::new(committed(raw, "later")?),
            log: entries(raw)?,
        },
        "keys" => DirectoryMisbehavior::Keys {
            earlier: Box::new(committed(raw, "earlier")?),
            later: Box::new(committed(raw, "later")?),
            held: Box::new(part(raw, "held")?),
            served: Box::new(part(raw, "served")?),
        },
        "rotation" => {
            DirectoryMisbehavior::Rotation { one: part(raw, "one")?, other: part(raw, "other")? }
        }
        "uncommitted" => DirectoryMisbehavior::Uncommitted {
            asked: part(raw, "asked")?,
            sth: part(raw, "sth")?,
            head: part(raw, "head")?,
            served: served(raw)?,
        },
        "withheld" => DirectoryMisbehavior::Withheld {
            entry: Box::new(LogEntry::read(member(raw, "entry")?)?),
            committed: Box::new(committed(raw, "committed")?),
        },
        "old" => {
            DirectoryMisbehavior::Old { held: part(raw, "held")?, served: part(raw, "served")? }
        }
        "clock" => DirectoryMisbehavior::Clock { sth: part(raw, "sth")? },
        "unsigned" => DirectoryMisbehavior::Unsigned { sth: part(raw, "sth")? },
        "unproven" => DirectoryMisbehavior::Unproven {
            held: some(raw, "held")?,
            sth: part(raw, "sth")?,
            head: part(raw, "head")?,
            consistency: some(raw, "consistency")?,
        },
        _ => return Err(Failure::invalid("evidence.kind")),
    })
}

fn parts(lie: &DirectoryMisbehavior) -> Map<String, Value> {
    let object = match lie {
        DirectoryMisbehavior::Fork { older, newer, epoch } => {
            json!({"older": older, "newer": newer, "epoch": epoch})
        }
        DirectoryMisbehavior::Epochs { earlier, later } => {
            json!({"earlier": earlier, "later": later})
        }
        DirectoryMisbehavior::Date { sth, head } => json!({"sth": sth, "head": head}),
        DirectoryMisbehavior::Person { earlier, later, log } => json!({
            "earlier": earlier.to_value(), "later": later.to_value(),
            "log": log.iter().map(entry).collect::<Vec<Value>>(),
        }),
        DirectoryMisbehavior::Keys { earlier, later, held, served } => json!({
            "earlier": earlier.to_value(), "later": later.to_value(), "held": held, "served": served,
        }),
        DirectoryMisbehavior::Rotation { one, other } => json!({"one": one, "other": other}),
        DirectoryMisbehavior::Uncommitted { asked, sth, head, served } => {
            let (name, served) = match served {
                ServedPersonData::View(view) => ("view", view.to_value().unwrap_or_default()),
                ServedPersonData::Head(person) => ("person", json!(person)),
            };
            json!({"asked": asked, "sth": sth, "head": head, name: served})
        }
        DirectoryMisbehavior::Withheld { entry: left_out, committed } => {
            json!({"entry": entry(left_out), "committed": committed.to_value()})
        }
        DirectoryMisbehavior::Old { held, served } => json!({"held": held, "served": served}),
        DirectoryMisbehavior::Clock { sth } | DirectoryMisbehavior::Unsigned { sth } => {
            json!({"sth": sth})
        }
        DirectoryMisbehavior::Unproven { held, sth, head, consistency } => {
            json!({"held": held, "sth": sth, "head": head, "consistency": consistency})
        }
    };
    // Omit null members.
    match object {
        Value::Object(members) => members.into_iter().filter(|(_, part)| !part.is_null()).collect(),
        _ => Map::new(),
    }
}

impl PersonCommitment {
    /// Parses a committed value from JSON.
    ///
    /// Errors: `invalid_request`.
    pub fn read(raw: &Value) -> Result<Self, Failure> {
        let person = PersonHead::read(member(raw, "person")?)?;
        Ok(Self { sth: part(raw, "sth")?, head: part(raw, "head")?, person })
    }

    /// Serializes the committed value to JSON.
    #[must_use]
    pub fn to_value(&self) -> Value {
        json!({"sth": self.sth, "head": self.head, "person": self.person})
    }
}

fn committed(raw: &Value, name: &'static str) -> Result<PersonCommitment, Failure> {
    PersonCommitment::read(member(raw, name)?)
}

fn served(raw: &Value) -> Result<ServedPersonData, Failure> {
    match raw.get("view") {
        Some(view) => Ok(ServedPersonData::View(Box::new(PersonView::read(view)?))),
        None => Ok(ServedPersonData::Head(Box::new(PersonHead::read(member(raw, "person")?)?))),
    }
}

fn entries(raw: &Value) -> Result<Vec<LogEntry>, Failure> {
    let entries = raw.get("log").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    entries.iter().map(LogEntry::read).collect()
}

fn entry(entry: &LogEntry) -> Value {
    entry.to_value().unwrap_or_default()
}

fn member<'a>(raw: &'a Value, name: &'static str) -> Result<&'a Value, Failure> {
    raw.get(name).ok_or(Failure::invalid(name))
}

/// Decodes a required member.
pub(crate) fn part<T: DeserializeOwned>(raw: &Value, name: &'static str) -> Result<T, Failure> {
    json::decode(member(raw, name)?).map_err(|_| Failure::invalid(name))
}

/// Decodes an optional member.
pub(crate) fn some<T: DeserializeOwned>(
    raw: &Value,
    name: &'static str,
) -> Result<Option<T>, Failure> {
    raw.get(name).map(|_| part(raw, name)).transpose()
}
