//! Puts a unique marker into every free string of a method's parameters. It follows the schema, so a new parameter gets one too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use messaging_ipc::methods::Method;
use serde_json::{Value, json};

const START: &str = "marker.";
const END: &str = ".end";

/// Names that code might mistake for a message's own structure.
const SPECIAL_NAMES: [&str; 6] = ["role", "text", "raw", "kind", "messageId", "taskId"];

/// The named strings in which a caller can put its own words.
const FREE_TYPES: [&str; 5] = ["ClientKind", "GroupName", "PeerText", "ScopeLabel", "SessionName"];

/// The named strings that are keys, or that name something which exists already.
const REFERENCE_TYPES: &str = "Broadcast ChannelName Conversation Email Label PersonId Room SessionAddress SessionKey Target Ulid";

static SCHEMAS: LazyLock<BTreeMap<&str, Value>> = LazyLock::new(messaging_ipc::schema::documents);

/// A message's number, and one of its fields.
pub(crate) type Marker = (usize, String);

/// Returns the marker for one field of the message with this number.
pub(crate) fn marker(message: usize, field: &str) -> String {
    format!("{START}{message}.{}{END}", field.to_lowercase())
}

/// Returns each marker in a text.
pub(crate) fn find(text: &str) -> BTreeSet<Marker> {
    let parse = |rest: &str| {
        let (message, field) = rest.split_once(END)?.0.split_once('.')?;
        // A preview can cut a marker short.
        let is_whole =
            field.chars().all(|character| character.is_ascii_alphanumeric() || character == '-');
        is_whole.then_some((message.parse().ok()?, field.to_owned()))
    };
    text.split(START).skip(1).filter_map(parse).collect()
}

pub(crate) fn has_marker(value: &Value) -> bool {
    value.to_string().contains(START)
}

/// Returns marked parameters for a method. Required numbers, flags and choices get their first value.
pub(crate) fn params(method: Method, message: usize) -> Value {
    let filler = SchemaFiller { root: &SCHEMAS[method.name()]["params"], message };
    filler.members(filler.root, "")
}

/// Lists the named strings among a method's parameters of which it is unknown whether they can hold a caller's words.
pub(crate) fn unclassified_types(method: Method) -> Vec<&'static str> {
    let types = SCHEMAS[method.name()]["params"]["$defs"].as_object().into_iter().flatten();
    types
        .filter(|(_, schema)| schema["type"] == "string" && schema["enum"].is_null())
        .map(|(name, _)| name.as_str())
        .filter(|name| {
            !FREE_TYPES.contains(name) && !REFERENCE_TYPES.split(' ').any(|known| known == *name)
        })
        .collect()
}

pub(crate) fn remove(params: &mut Value, name: &str) -> Value {
    params.as_object_mut().and_then(|members| members.remove(name)).unwrap_or_default()
}

struct SchemaFiller<'a> {
    root: &'a Value,
    message: usize,
}

impl SchemaFiller<'_> {
    fn members(&self, schema: &Value, prefix: &str) -> Value {
        let required = schema["required"].as_array().map(Vec::as_slice).unwrap_or_default();
        let properties = schema["properties"].as_object().into_iter().flatten();
        properties
            .filter_map(|(name, schema)| {
                Some((name, self.fill(schema, &format!("{prefix}{name}"))?))
            })
            .filter(|(name, value)| has_marker(value) || required.contains(&json!(name)))
            .collect()
    }

    fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let target =
            schema["$ref"].as_str().and_then(|path| self.root.pointer(path.strip_prefix('#')?));
        target.unwrap_or(schema)
    }

    fn fill(&self, declared: &Value, field: &str) -> Option<Value> {
        let schema = self.resolve(declared);
        if let Some(choices) = schema["anyOf"].as_array() {
            return choices.iter().find_map(|choice| self.fill(choice, field));
        }
        if schema["type"].is_null()
            && let Some(choices) = schema["oneOf"].as_array()
        {
            let size = |choice: &&Value| choice["properties"].as_object().map(|all| all.len());
            return self.fill(choices.iter().rev().max_by_key(size)?, field);
        }
        if let Some(word) = schema.get("const").or(schema["enum"].get(0)) {
            return Some(word.clone());
        }

        let name = declared["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        let is_free = name.is_none_or(|name| FREE_TYPES.contains(&name));
        match schema["type"].get(0).unwrap_or(&schema["type"]).as_str() {
            Some("string") if is_free && schema["contentEncoding"].is_null() => {
                Some(marker(self.message, field).into())
            }
            Some("boolean") => Some(false.into()),
            Some("integer") => Some(schema["minimum"].as_u64().unwrap_or_default().into()),
            Some("array") => self.list(&schema["items"], field),
            Some("object") if schema["properties"].is_object() => {
                Some(self.members(schema, &format!("{field}-")))
            }
            Some("object") => Some(self.open_object(field)),
            // A schema without a type takes any value.
            None => Some(self.open_object(field)),
            Some(_) => None,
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
