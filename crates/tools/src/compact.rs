//! The compact text form of a result: the same facts as its JSON, without quoting and repetition.
//! Spec: §11 "Model-visible text"
//!
//! Peer text stays fenced. Any other string that could be mistaken for structure is quoted as JSON.

use std::fmt::Write as _;

use messaging_core::ids::PersonId;
use messaging_core::json;
use messaging_core::peer_text::FenceKind;
use messaging_core::random::Random;
use serde_json::{Map, Value};

use crate::AgentTools;
use crate::link::AgentLink;

/// Fields that are omitted: no tool accepts these ids, and the fences already show who wrote a
/// text.
const LEFT_OUT: [&str; 5] = ["messageId", "contextId", "author", "titleAuthor", "statusAuthor"];
const FENCE: &str = "<messaging-peer-";

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Formats a tool's result as compact text for a model.
    pub fn format_compact(&self, result: &Value) -> String {
        let mut text = String::new();
        let mut remaining_fields = result.as_object().cloned().unwrap_or_default();
        if let (Some(me), Some(persons)) =
            (remaining_fields.remove("me"), remaining_fields.remove("persons"))
        {
            let _ = writeln!(
                text,
                "You are {} (relay {}).",
                readable_own_address(string_member(&me, "address")),
                string_member(&me, "relay")
            );
            for person in list(Some(&persons)) {
                self.write_person_lines(person, &mut text);
            }
            remaining_fields
                .retain(|_, value| value.as_array().is_none_or(|list| !list.is_empty()));
        }
        write_members(&remaining_fields, "", &mut text);
        text.trim().to_owned()
    }

    /// Writes one line for a person and one for each of their agents. The agents' descriptions of
    /// themselves follow, together in one fence.
    fn write_person_lines(&self, person: &Value, text: &mut String) {
        let capabilities = person.get("can").unwrap_or(&Value::Null);
        let _ = write!(
            text,
            "{} {} ask={}",
            string_member(person, "person"),
            string_member(person, "presence"),
            string_member(capabilities, "ask")
        );
        if capabilities.get("agentMail") == Some(&Value::Bool(false)) {
            text.push_str(" mail=no");
        }
        if string_member(person, "org") != "same" {
            write_member(person, "org", text);
        }
        write_member(capabilities, "trustedUntil", text);
        for name in ["devicesChangedAt", "handle", "name"] {
            write_member(person, name, text);
        }
        text.push('\n');

        let mut about = Vec::new();
        for agent in list(person.get("agents")) {
            let address = string_member(agent, "address");
            let _ = write!(
                text,
                " {address} {} {}",
                string_member(agent, "client"),
                string_member(agent, "state")
            );
            if agent.get("expect").is_none() && string_member(agent, "presence") == "offline" {
                text.push_str(" offline");
            }
            write_member(agent, "expect", text);
            if let Some(own) =
                agent.get("can").filter(|own| own.get("ask") != capabilities.get("ask"))
            {
                write_member(own, "ask", text);
            }
            text.push('\n');
            let said = ["repo", "branch", "doing"].into_iter().filter_map(|name| {
                Some(format!(
                    " {name}={}",
                    strip_fence(string_member(agent, name))?.trim().replace('\n', " ")
                ))
            });
            let presence_fields: String = said.collect();
            if !presence_fields.is_empty() {
                about.push(format!(
                    "{}:{presence_fields}",
                    address.split_once('/').map_or(address, |halves| halves.1)
                ));
            }
        }

        if !about.is_empty() {
            let presence_text = self.fence_text(
                &about.join("\n"),
                string_member(person, "person"),
                FenceKind::Presence,
            );
            let _ = writeln!(text, "{presence_text}");
        }
    }
}

/// Writes an object's scalar fields on one line, then each list and nested object under its name.
fn write_members(members: &Map<String, Value>, indent: &str, text: &mut String) {
    let mut line = Vec::new();
    let mut nested_members = Vec::new();
    for (name, value) in members.iter().filter(|(name, _)| !LEFT_OUT.contains(&name.as_str())) {
        // The peer's address already contains its person, agent and label.
        let is_peer = name == "from" || name == "with";
        let address = if is_peer { value.get("address") } else { None };
        match address.unwrap_or(value) {
            Value::Bool(false) if name == "more" => {}
            Value::Number(count) if name == "attachments" && count.as_u64() == Some(0) => {}
            Value::Array(items) if items.is_empty() => line.push(format!("{name}=[]")),
            Value::Array(items) => nested_members.push((name, items.as_slice())),
            inner @ Value::Object(_) => nested_members.push((name, std::slice::from_ref(inner))),
            value => line.push(format!("{name}={}", format_scalar(value))),
        }
    }
    // Ids and states come before the fenced texts that they describe.
    line.sort_by_key(|member| member.contains(FENCE));
    if !line.is_empty() {
        let _ = writeln!(text, "{indent}{}", line.join(" "));
    }
    let child_indent = format!("{indent} ");
    for (name, items) in nested_members {
        let _ = writeln!(text, "{indent}{name}:");
        for item in items {
            match item {
                Value::Object(members) => write_members(members, &child_indent, text),
                other => drop(writeln!(text, "{child_indent}{}", format_scalar(other))),
            }
        }
    }
}

fn write_member(of: &Value, name: &str, text: &mut String) {
    if let Some(value) = of.get(name) {
        let _ = write!(text, " {name}={}", format_scalar(value));
    }
}

fn format_scalar(value: &Value) -> String {
    let is_word = |text: &str| {
        !text.is_empty()
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._:~-/@#".contains(&byte))
    };
    match value.as_str() {
        Some(text) if is_word(text) || strip_fence(text).is_some() => text.to_owned(),
        _ => json::print(value),
    }
}

/// Returns the content of a fenced string, or `None` if it is not fenced. No other string in a
/// result can start like a fence, because its `<` would have been escaped.
fn strip_fence(text: &str) -> Option<&str> {
    let (_, rest) = text.strip_prefix(FENCE)?.split_once('>')?;
    Some(rest.rsplit_once("</messaging-peer-")?.0)
}

fn string_member<'a>(of: &'a Value, name: &str) -> &'a str {
    of.get(name).and_then(Value::as_str).unwrap_or_default()
}

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Replaces a key directory's person id, which means nothing to a reader, with `me`.
fn readable_own_address(address: &str) -> String {
    match address.split_once('/') {
        Some((person, agent)) if PersonId::parse(person).is_ok_and(|id| id.is_hosted()) => {
            format!("me/{agent}")
        }
        _ => address.to_owned(),
    }
}
