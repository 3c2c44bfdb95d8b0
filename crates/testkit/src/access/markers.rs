//! Puts a unique marker into every free string of a method's parameters. It follows the schema, so a new parameter gets one too.

use std::collections::BTreeSet;

use serde_json::{Value, json};

pub(super) const MSG_SEND: &str =
    include_str!("../../../../spec-vectors/schemas/ipc/msg.send.json");
pub(super) const PERSON_SEND: &str =
    include_str!("../../../../spec-vectors/schemas/ipc/person.send.json");
pub(super) const TASK_UPDATE: &str =
    include_str!("../../../../spec-vectors/schemas/ipc/task.update.json");

const START: &str = "marker.";
const END: &str = ".end";

/// Names that code might mistake for a message's own structure.
const SPECIAL_NAMES: [&str; 6] = ["role", "text", "raw", "kind", "messageId", "taskId"];

/// Returns the marker for one field of the message with this number.
pub(super) fn marker(message: usize, field: &str) -> String {
    format!("{START}{message}.{}{END}", field.to_lowercase())
}

/// Returns the message number and field of each marker in a text.
pub(super) fn find(text: &str) -> BTreeSet<(usize, String)> {
    let parse = |rest: &str| {
        let (message, field) = rest.split_once(END)?.0.split_once('.')?;
        // A preview can cut a marker short.
        let is_whole =
            field.chars().all(|character| character.is_ascii_alphanumeric() || character == '-');
        is_whole.then_some((message.parse().ok()?, field.to_owned()))
    };
    text.split(START).skip(1).filter_map(parse).collect()
}

/// Returns marked parameters for the method that `document` describes.
pub(super) fn params(document: &str, message: usize) -> Value {
    let document: Value = serde_json::from_str(document).unwrap_or_default();
    let filler = SchemaFiller { root: &document["params"], message };
    filler.members(filler.root, "")
}

struct SchemaFiller<'a> {
    root: &'a Value,
    message: usize,
}

impl SchemaFiller<'_> {
    fn members(&self, schema: &Value, prefix: &str) -> Value {
        let properties = schema["properties"].as_object().into_iter().flatten();
        properties
            .filter_map(|(name, schema)| {
                Some((name, self.fill(schema, &format!("{prefix}{name}"))?))
            })
            .collect()
    }

    fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let schema = schema["anyOf"].get(0).unwrap_or(schema);
        let target =
            schema["$ref"].as_str().and_then(|path| self.root.pointer(path.strip_prefix('#')?));
        target.unwrap_or(schema)
    }

    fn fill(&self, declared: &Value, field: &str) -> Option<Value> {
        let schema = self.resolve(declared);
        // A named string is an id, a key or an address.
        let is_free = schema == declared || declared["$ref"] == "#/$defs/ScopeLabel";
        match schema["type"].get(0).unwrap_or(&schema["type"]).as_str() {
            Some("string") if is_free && schema["contentEncoding"].is_null() => {
                Some(marker(self.message, field).into())
            }
            Some("array") => self.list(&schema["items"], field),
            Some("object") if schema["properties"].is_object() => {
                Some(self.members(schema, &format!("{field}-")))
                    .filter(|members| *members != json!({}))
            }
            Some("object") => Some(self.open_object(field)),
            _ => (*schema == true).then(|| self.open_object(field)),
        }
    }

    /// Returns one item, or one for each of the members that exclude each other.
    fn list(&self, items: &Value, field: &str) -> Option<Value> {
        let Some(choices) = self.resolve(items)["oneOf"].as_array() else {
            return Some(json!([self.fill(items, field)?]));
        };

        let names: Vec<_> =
            choices.iter().filter_map(|choice| choice["required"][0].as_str()).collect();
        let item_with = |chosen: &&str| {
            let mut item = self.fill(items, &format!("{field}-{chosen}"))?;
            item.as_object_mut()?
                .retain(|name, _| name == chosen || !names.contains(&name.as_str()));
            item.get(chosen).is_some().then_some(item)
        };
        Some(names.iter().filter_map(item_with).collect())
    }

    fn open_object(&self, field: &str) -> Value {
        let mark = |name: &str| marker(self.message, &format!("{field}-{name}"));
        let mut object = json!({ mark("key"): [mark("value")] });
        if field == "metadata" {
            for name in SPECIAL_NAMES {
                object[name] = mark(name).into();
            }
            for name in ["reply", "offer", "file", "provenance"] {
                object[format!("urn:messaging:ext:{name}:v1")] = json!({ "note": mark(name) });
            }
        }
        object
    }
}
