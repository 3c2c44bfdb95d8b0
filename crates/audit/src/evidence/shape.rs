//! Evidence as JSON: one object, with the name of the lie and its parts side by side.

use messaging_core::code::Failure;
use messaging_core::directory::{LogEntry, PersonHead, PersonView};
use messaging_core::json;
use messaging_core::time::Ms;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{Committed, Evidence, Lie, Served};

/// Maximum evidence file size. A person's whole view is at most one frame, and everything else is
/// small.
const EVIDENCE_BYTES: usize = 8 * 1_048_576;

impl Evidence {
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

fn lie(kind: &str, raw: &Value) -> Result<Lie, Failure> {
    Ok(match kind {
        "fork" => Lie::Fork {
            older: part(raw, "older")?,
            newer: part(raw, "newer")?,
            epoch: some(raw, "epoch")?,
        },
        "epochs" => Lie::Epochs {
            earlier: Box::new(part(raw, "earlier")?),
            later: Box::new(part(raw, "later")?),
        },
        "date" => Lie::Date { sth: part(raw, "sth")?, head: part(raw, "head")? },
        "person" => Lie::Person {
            earlier: Box::new(committed(raw, "earlier")?),
            later: Box::new(committed(raw, "later")?),
            log: entries(raw)?,
        },
        "keys" => Lie::Keys {
            earlier: Box::new(committed(raw, "earlier")?),
            later: Box::new(committed(raw, "later")?),
            held: Box::new(part(raw, "held")?),
            served: Box::new(part(raw, "served")?),
        },
        "rotation" => Lie::Rotation { one: part(raw, "one")?, other: part(raw, "other")? },
        "uncommitted" => Lie::Uncommitted {
            asked: part(raw, "asked")?,
            sth: part(raw, "sth")?,
            head: part(raw, "head")?,
            served: served(raw)?,
        },
        "withheld" => Lie::Withheld {
            entry: Box::new(LogEntry::read(member(raw, "entry")?)?),
            committed: Box::new(committed(raw, "committed")?),
        },
        "old" => Lie::Old { held: part(raw, "held")?, served: part(raw, "served")? },
        "clock" => Lie::Clock { sth: part(raw, "sth")? },
        "unsigned" => Lie::Unsigned { sth: part(raw, "sth")? },
        "unproven" => Lie::Unproven {
            held: some(raw, "held")?,
            sth: part(raw, "sth")?,
            head: part(raw, "head")?,
            consistency: some(raw, "consistency")?,
        },
        _ => return Err(Failure::invalid("evidence.kind")),
    })
}

fn parts(lie: &Lie) -> Map<String, Value> {
    let object = match lie {
        Lie::Fork { older, newer, epoch } => {
            json!({"older": older, "newer": newer, "epoch": epoch})
        }
        Lie::Epochs { earlier, later } => json!({"earlier": earlier, "later": later}),
        Lie::Date { sth, head } => json!({"sth": sth, "head": head}),
        Lie::Person { earlier, later, log } => json!({
            "earlier": earlier.to_value(), "later": later.to_value(),
            "log": log.iter().map(entry).collect::<Vec<Value>>(),
        }),
        Lie::Keys { earlier, later, held, served } => json!({
            "earlier": earlier.to_value(), "later": later.to_value(), "held": held, "served": served,
        }),
        Lie::Rotation { one, other } => json!({"one": one, "other": other}),
        Lie::Uncommitted { asked, sth, head, served } => {
            let (name, served) = match served {
                Served::View(view) => ("view", view.to_value().unwrap_or_default()),
                Served::Head(person) => ("person", json!(person)),
            };
            json!({"asked": asked, "sth": sth, "head": head, name: served})
        }
        Lie::Withheld { entry: left_out, committed } => {
            json!({"entry": entry(left_out), "committed": committed.to_value()})
        }
        Lie::Old { held, served } => json!({"held": held, "served": served}),
        Lie::Clock { sth } | Lie::Unsigned { sth } => json!({"sth": sth}),
        Lie::Unproven { held, sth, head, consistency } => {
            json!({"held": held, "sth": sth, "head": head, "consistency": consistency})
        }
    };
    // Omit null members.
    match object {
        Value::Object(members) => members.into_iter().filter(|(_, part)| !part.is_null()).collect(),
        _ => Map::new(),
    }
}

impl Committed {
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

fn committed(raw: &Value, name: &'static str) -> Result<Committed, Failure> {
    Committed::read(member(raw, name)?)
}

fn served(raw: &Value) -> Result<Served, Failure> {
    match raw.get("view") {
        Some(view) => Ok(Served::View(Box::new(PersonView::read(view)?))),
        None => Ok(Served::Head(Box::new(PersonHead::read(member(raw, "person")?)?))),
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
