//! The tool definitions for a host: each tool's name, description, and input and output schemas.
//! Spec: §11
//!
//! Schemas are JSON Schema 2020-12 without references and formats. They are only descriptive; the
//! argument types do the validation. A `description` is a hint that the model always gets. A
//! `$comment` is the rule that an error message shows, and the hint if there is no other.

mod workers;

use serde_json::{Map, Value, json};

use crate::notes::UNTRUSTED_SENTENCE;
pub use workers::WORKER_TOOLS;

/// One tool.
#[derive(Clone, Copy, Debug)]
pub struct ToolDefinition {
    /// Its name.
    pub name: &'static str,
    /// The human-readable title.
    pub title: &'static str,
    what: &'static str,
    /// Whether the tool is read-only.
    pub read_only: bool,
    /// Whether the tool may be destructive.
    pub destructive: bool,
    /// Whether calling the tool twice has the same effect as calling it once.
    pub idempotent: bool,
    input: fn() -> Value,
    output: fn() -> ResultSchema,
}

/// The part of a result that hosts are promised. It names fewer fields than the result's type,
/// because some hosts show it to the model in every request.
struct ResultSchema {
    required: &'static [&'static str],
    properties: Value,
}

impl ToolDefinition {
    /// Returns the description, followed by the warning about untrusted peer text.
    pub fn description(&self) -> String {
        format!("{} {UNTRUSTED_SENTENCE}", self.what)
    }

    /// The schema of its arguments.
    pub fn input_schema(&self) -> Value {
        let mut schema = (self.input)();
        fill_descriptions(&mut schema);
        schema
    }

    /// Returns the description without the warning about peer text. Use it only where the model
    /// also gets the [`instructions`](crate::instructions), which include that warning.
    pub const fn short_description(&self) -> &'static str {
        self.what
    }

    /// Returns a minimal argument schema: names, types and hints. The schema costs tokens in every
    /// model request, so limits are omitted. A call that exceeds a limit gets an error that states
    /// it.
    pub fn short_input_schema(&self) -> Value {
        let mut schema = self.input_schema();
        shorten(&mut schema);
        schema
    }

    /// Returns an unknown argument's name, but only if it looks like an identifier, so that errors
    /// never echo other input.
    pub(crate) fn unknown_argument<'a>(&self, arguments: &'a Value) -> Option<&'a str> {
        let schema = self.input_schema();
        let properties = schema.get("properties")?.as_object()?;
        let is_name = |name: &str| {
            (1..=32).contains(&name.len())
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-')
        };
        let mut names = arguments.as_object()?.keys().map(String::as_str);
        names.find(|name| !properties.contains_key(*name) && is_name(name))
    }

    /// Describes an argument's constraints, based on its schema.
    pub(crate) fn describe_constraints(&self, argument: &str) -> Option<String> {
        let schema = self.input_schema();
        let property_schema = schema.get("properties")?.get(argument)?;
        let numeric_keyword = |member: &str| property_schema.get(member).and_then(Value::as_u64);
        let what = property_schema.get("$comment").or(property_schema.get("description"));
        let description = what.and_then(Value::as_str).map(ToOwned::to_owned);
        let range = match (
            numeric_keyword("minimum"),
            numeric_keyword("maximum"),
            numeric_keyword("maxLength"),
        ) {
            (Some(least), Some(most), _) => Some(format!("a number from {least} to {most}")),
            (_, _, Some(most)) => Some(format!("at most {most} characters")),
            _ => None,
        };
        let choices = property_schema.get("enum").and_then(Value::as_array).map(|words| {
            let words: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
            format!("one of {}", words.join(", "))
        });
        let is_boolean = property_schema.get("type").and_then(Value::as_str) == Some("boolean");
        let boolean_rule = is_boolean.then(|| "true or false".to_owned());
        let rules: Vec<String> =
            [description, range, choices, boolean_rule].into_iter().flatten().collect();
        (!rules.is_empty()).then(|| rules.join("; "))
    }

    /// Returns the schema of the tool's result, which also allows an error.
    pub fn output_schema(&self) -> Value {
        let ResultSchema { required, mut properties } = (self.output)();
        let error_fields = ["code", "message", "remedy"];
        properties["error"] = json!({
            "type": "object", "properties": string_properties(&error_fields), "required": error_fields,
        });
        properties["news"] = json!({
            "type": "object",
            "properties": { "unread": { "type": "integer" }, "tasks": { "type": "integer" } },
        });

        let mut alternatives = vec![required, &["error"]];
        // A broadcast answers with a list of results.
        if properties.get("results").is_some() {
            alternatives.push(&["results"]);
        }
        let alternatives: Vec<_> =
            alternatives.iter().map(|names| json!({ "required": names })).collect();
        json!({ "type": "object", "properties": properties, "anyOf": alternatives })
    }
}

/// The eight tools, in the order in which they are listed. None of them grants permissions, adds
/// contacts or performs administration.
pub const TOOLS: [ToolDefinition; 8] = [
    ToolDefinition {
        name: "messaging_contacts",
        title: "Contacts",
        what: "Lists the agents and channels you can write to. expect says when one sees mail; next_prompt: it is not woken.",
        read_only: true,
        destructive: false,
        idempotent: true,
        input: contacts_in,
        output: contacts_out,
    },
    ToolDefinition {
        name: "messaging_send",
        title: "Send",
        what: "Sends mail to an agent or posts to a channel. For a question set wait, not ask, which makes a task. \
               A colleague's name asks them; a commit id helps. replyTo answers an id or follows up your task.",
        read_only: false,
        destructive: false,
        idempotent: false,
        input: send_in,
        output: send_out,
    },
    ToolDefinition {
        name: "messaging_inbox",
        title: "Inbox",
        what: "Lists your unread mail and task requests.",
        read_only: false,
        destructive: false,
        idempotent: true,
        input: inbox_in,
        output: inbox_out,
    },
    ToolDefinition {
        name: "messaging_read",
        title: "Read",
        what: "Reads mail, a task or a delivery status by id, or the conversation with an agent or #channel.",
        read_only: false,
        destructive: false,
        idempotent: true,
        input: read_in,
        output: read_out,
    },
    ToolDefinition {
        name: "messaging_search",
        title: "Search",
        what: "Searches your channels.",
        read_only: true,
        destructive: false,
        idempotent: true,
        input: search_in,
        output: search_out,
    },
    ToolDefinition {
        name: "messaging_tasks",
        title: "Tasks",
        what: "Lists tasks that you requested (mine) or were asked to do (asked).",
        read_only: true,
        destructive: false,
        idempotent: true,
        input: tasks_in,
        output: tasks_out,
    },
    ToolDefinition {
        name: "messaging_task_update",
        title: "Update a task",
        what: "Reports the state of a task that you were asked to do, with its result as text.",
        read_only: false,
        destructive: false,
        idempotent: false,
        input: task_update_in,
        output: task_update_out,
    },
    ToolDefinition {
        name: "messaging_task_cancel",
        title: "Cancel a task",
        what: "Cancels a task that you requested.",
        read_only: false,
        destructive: true,
        idempotent: true,
        input: task_cancel_in,
        output: task_cancel_out,
    },
];

/// The arguments whose hint would only repeat their name, their choices or the tool's description.
const SELF_EXPLANATORY: [&str; 15] = [
    "action", "ask", "contact", "cursor", "from", "id", "limit", "query", "reason", "replyTo",
    "role", "state", "taskId", "text", "unread",
];

/// Strips a schema down to names, types, choices and hints.
fn shorten(schema: &mut Value) {
    let Some(members) = schema.as_object_mut() else { return };
    members.retain(|name, value| match name.as_str() {
        "required" => value.as_array().is_some_and(|names| !names.is_empty()),
        name => ["type", "properties", "items", "enum", "description"].contains(&name),
    });
    if let Some(Value::Object(properties)) = members.get_mut("properties") {
        for (name, about) in properties {
            shorten(about);
            if SELF_EXPLANATORY.contains(&name.as_str())
                && let Some(about) = about.as_object_mut()
            {
                about.remove("description");
            }
        }
    }
    if let Some(item_schema) = members.get_mut("items") {
        shorten(item_schema);
    }
}

/// Gives each argument without a hint its rule as one.
fn fill_descriptions(schema: &mut Value) {
    let Some(members) = schema.as_object_mut() else { return };
    if let Some(rule) = members.get("$comment").cloned() {
        members.entry("description").or_insert(rule);
    }
    if let Some(Value::Object(properties)) = members.get_mut("properties") {
        for property in properties.values_mut() {
            fill_descriptions(property);
        }
    }
}

/// Adds a hint that the model always gets.
fn with_hint(mut schema: Value, hint: &str) -> Value {
    schema["description"] = hint.into();
    schema
}

fn type_schema(name: &str) -> Value {
    json!({ "type": name })
}

fn object_schema(properties: Value, required: &[&str]) -> Value {
    json!({
        "type": "object", "properties": properties, "required": required, "additionalProperties": false,
    })
}

fn string_schema(least: u64, most: u64, what: &str) -> Value {
    json!({ "type": "string", "minLength": least, "maxLength": most, "$comment": what })
}

fn integer_schema(least: u64, most: u64, default: u64) -> Value {
    json!({ "type": "integer", "minimum": least, "maximum": most, "default": default })
}

fn page_size_schema(most: u64, default: u64) -> Value {
    with_hint(integer_schema(1, most, default), "page size")
}

/// Builds the schema of a numeric argument that only some calls accept. It declares no default,
/// because a host could fill the default into calls that refuse the argument.
fn conditional_integer_schema(least: u64, most: u64, what: &str) -> Value {
    json!({ "type": "integer", "minimum": least, "maximum": most, "$comment": what })
}

fn boolean_schema(default: bool, what: &str) -> Value {
    json!({ "type": "boolean", "default": default, "$comment": what })
}

fn address_schema(what: &str, forms: &str) -> Value {
    json!({ "type": "string", "maxLength": 200, "description": what, "$comment": format!("{what}: {forms}") })
}

const AGENTS: &str = "me/agent, person/agent or person/agent@label";
const AGENTS_AND_CHANNELS: &str = "me/agent, person/agent, person/agent@label or #channel";
const RECIPIENTS: &str = "me/agent, person, person/agent, person/agent@label, #channel, group:NAME, group:all or tree:children";

fn id_reference_schema(what: &str) -> Value {
    json!({
        "type": "string", "pattern": "^(last|[0-9A-Za-z]{4,26})$", "description": format!("id of {what}"),
        "$comment": format!("{what}: an id, the last four or more characters of one, or last for the newest item of the inbox"),
    })
}

fn cursor_schema() -> Value {
    string_schema(1, 512, "from the previous page")
}

fn files_schema() -> Value {
    json!({
        "type": "array", "maxItems": 8, "description": "each a path, or name and content",
        "items": object_schema(json!({
            "path": string_schema(1, 4_096, "a file at or below the working folder, instead of content"),
            "name": string_schema(1, 255, "a plain file name"),
            "mediaType": string_schema(1, 127, "its media type"),
            "content": { "type": "string", "minLength": 0, "$comment": "its content" },
            "encoding": { "type": "string", "enum": ["utf8", "base64"], "default": "utf8" },
        }), &[]),
    })
}

fn contacts_in() -> Value {
    object_schema(
        json!({
            "query": string_schema(0, 128, "filter by address, name or activity"),
            "can": { "type": "string", "enum": ["ask"], "$comment": "only agents accepting tasks" },
            "limit": page_size_schema(200, 100),
            "cursor": cursor_schema(),
        }),
        &[],
    )
}

fn contacts_out() -> ResultSchema {
    ResultSchema {
        required: &["me", "persons", "channels", "more"],
        properties: json!({
            "me": { "type": "object" },
            "persons": { "type": "array", "items": { "type": "object", "required": ["person", "can", "agents"] } },
            "channels": { "type": "array", "items": { "type": "object" } },
            "more": { "type": "boolean" },
            "cursor": { "type": "string" },
        }),
    }
}

fn send_in() -> Value {
    object_schema(
        json!({
            "to": with_hint(address_schema("the recipient", RECIPIENTS), "me, me/agent, person, person/agent, #channel, group:NAME or tree:children; omit with replyTo"),
            "text": string_schema(1, 100_000, "message text"),
            "ask": boolean_schema(false, "send as a task; agents only"),
            "requireReply": boolean_schema(false, "an own or trusting agent cannot stop until it replies"),
            "replyTo": id_reference_schema("message to answer"),
            "onBehalfOf": with_hint(id_reference_schema("with ask: the parent task that you are working on"), "id of the task you delegate from"),
            "files": files_schema(),
            "key": { "type": "string", "pattern": "^[ -~]{1,128}$", "$comment": "makes a repeated call send once" },
            "request": {
                "type": "object", "$comment": "with to me: suggests that your person contact this email",
                "properties": { "contact": string_schema(3, 254, "an email") },
                "required": ["contact"], "additionalProperties": false,
            },
            "wait": {
                "type": "integer", "minimum": 1, "maximum": 50,
                "$comment": "seconds to wait for an answer, at most 50",
            },
        }),
        &["text"],
    )
}

fn send_out() -> ResultSchema {
    let mut properties = string_properties(&[
        "to",
        "id",
        "stage",
        "note",
        "messageId",
        "contextId",
        "taskId",
        "code",
        "expect",
        "outcome",
        "question",
        "state",
        "key",
    ]);
    properties["answer"] = type_schema("object");
    properties["results"] = type_schema("array");
    ResultSchema { required: &["to", "id", "stage", "note"], properties }
}

fn inbox_in() -> Value {
    object_schema(
        json!({
            "unread": boolean_schema(true, "only unread items"),
            "limit": page_size_schema(50, 20),
            "from": address_schema("only from", "me, me/agent, person or person/agent[@label]"),
            "cursor": cursor_schema(),
        }),
        &[],
    )
}

fn inbox_out() -> ResultSchema {
    ResultSchema {
        required: &["items", "unread", "more"],
        properties: json!({
            "items": { "type": "array", "items": { "type": "object", "required": ["id", "kind", "from", "preview"] } },
            "unread": { "type": "integer" },
            "more": { "type": "boolean" },
            "cursor": { "type": "string" },
        }),
    }
}

fn read_in() -> Value {
    object_schema(
        json!({
            "id": id_reference_schema("the item"),
            "with": address_schema("the conversation, instead of an id", AGENTS_AND_CHANNELS),
            "thread": { "type": "string", "$comment": "with a channel: a message id in the thread" },
            "before": string_schema(1, 128, "a conversation's cursor"),
            "after": string_schema(1, 128, "a conversation's cursor"),
            "limit": conditional_integer_schema(1, 100, "with a conversation: maximum entries; default 30"),
            "part": conditional_integer_schema(0, 99, "with id: first part"),
            "offset": conditional_integer_schema(0, 16_777_216, "with id: byte in that part"),
            "cursor": string_schema(1, 128, "with an id: cursor from the previous call"),
            "save": { "type": "boolean", "description": "save the id's files in .messaging-files/" },
        }),
        &[],
    )
}

fn read_out() -> ResultSchema {
    let mut properties = string_properties(&[
        "kind",
        "id",
        "conversation",
        "state",
        "title",
        "note",
        "stage",
        "cursor",
    ]);
    for list in ["parts", "history", "artifacts", "lines", "entries"] {
        properties[list] = json!({ "type": "array", "items": { "type": "object" } });
    }
    properties["truncated"] = type_schema("boolean");
    properties["more"] = type_schema("boolean");
    ResultSchema { required: &["kind"], properties }
}

fn search_in() -> Value {
    object_schema(
        json!({
            "query": string_schema(1, 256, "words to find"),
            "with": address_schema("only in this channel", "#channel"),
            "limit": page_size_schema(50, 20),
        }),
        &["query"],
    )
}

fn search_out() -> ResultSchema {
    ResultSchema {
        required: &["hits", "more"],
        properties: json!({
            "hits": { "type": "array", "items": { "type": "object", "required": ["conversation", "id", "text"] } },
            "more": { "type": "boolean" },
        }),
    }
}

const STATES: [&str; 8] = [
    "submitted",
    "working",
    "input_required",
    "auth_required",
    "completed",
    "failed",
    "canceled",
    "rejected",
];

fn tasks_in() -> Value {
    let states: Vec<&str> = STATES.into_iter().chain(["open", "done"]).collect();
    object_schema(
        json!({
            "role": { "type": "string", "enum": ["mine", "asked"], "description": "your side" },
            "state": { "type": "string", "enum": states, "description": "only in this state" },
            "with": address_schema("only with this agent", AGENTS),
            "limit": page_size_schema(100, 20),
            "cursor": cursor_schema(),
        }),
        &[],
    )
}

fn tasks_out() -> ResultSchema {
    ResultSchema {
        required: &["tasks", "total"],
        properties: json!({
            "tasks": { "type": "array", "items": { "type": "object", "required": ["taskId", "role", "state", "title"] } },
            "total": { "type": "integer" },
            "cursor": { "type": "string" },
        }),
    }
}

fn task_update_in() -> Value {
    let states: Vec<&str> = STATES.into_iter().filter(|state| *state != "submitted").collect();
    object_schema(
        json!({
            "taskId": id_reference_schema("the task"),
            "state": { "type": "string", "enum": states, "description": "the new state" },
            "text": string_schema(1, 100_000, "the result or a status; needs state"),
            "artifact": with_hint(object_schema(json!({
                "id": {
                    "type": "string", "pattern": "^[ -~]{1,128}$",
                    "$comment": "artifact id; generated if omitted",
                },
                "name": string_schema(0, 200, "its name"),
                "text": string_schema(1, 100_000, "its text"),
                "files": files_schema(),
            }), &[]), "only for files or a result in chunks"),
            "append": boolean_schema(false, "adds to the artifact of that id"),
            "last": { "type": "boolean", "$comment": "with an artifact: the last chunk" },
        }),
        &["taskId"],
    )
}

fn task_update_out() -> ResultSchema {
    ResultSchema {
        required: &["taskId", "state", "note"],
        properties: string_properties(&["taskId", "state", "artifactId", "note"]),
    }
}

fn task_cancel_in() -> Value {
    object_schema(
        json!({
            "taskId": id_reference_schema("the task"),
            "reason": string_schema(0, 1_000, "why"),
        }),
        &["taskId"],
    )
}

fn task_cancel_out() -> ResultSchema {
    let mut properties = string_properties(&["taskId", "state", "note"]);
    properties["sent"] = type_schema("boolean");
    ResultSchema { required: &["taskId", "state", "sent", "note"], properties }
}

fn string_properties(names: &[&str]) -> Value {
    names
        .iter()
        .map(|name| ((*name).to_owned(), type_schema("string")))
        .collect::<Map<_, _>>()
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_eight_tools_have_the_fixed_names_and_none_administers() {
        let names = TOOLS.map(|tool| tool.name);
        assert_eq!(
            names,
            [
                "messaging_contacts",
                "messaging_send",
                "messaging_inbox",
                "messaging_read",
                "messaging_search",
                "messaging_tasks",
                "messaging_task_update",
                "messaging_task_cancel"
            ]
        );
    }

    #[test]
    fn every_description_ends_with_the_untrusted_sentence() {
        assert!(TOOLS.iter().all(|tool| tool.description().ends_with(UNTRUSTED_SENTENCE)));
    }

    #[test]
    fn the_short_definitions_are_small_and_name_every_argument() {
        let mut bytes = 0;
        for tool in TOOLS {
            let full = tool.input_schema();
            let short = tool.short_input_schema();
            for (name, about) in full["properties"].as_object().unwrap() {
                assert!(about["description"].is_string(), "{}: {name}", tool.name);
                assert_eq!(short["properties"][name]["type"], about["type"], "{name}");
            }
            bytes += tool.name.len() + tool.short_description().len() + short.to_string().len();
        }
        // Harnesses add up to 2.6 kB of their own.
        assert!(bytes < 5_500, "{bytes}");
    }

    #[test]
    fn conditional_arguments_have_no_schema_default() {
        for (input, names) in
            [(read_in(), &["limit", "part", "offset"][..]), (task_update_in(), &["last"][..])]
        {
            for name in names {
                let about = &input["properties"][*name];
                assert!(about["$comment"].is_string() && about.get("default").is_none(), "{name}");
            }
        }
    }

    #[test]
    fn schemas_are_plain_inputs_closed_and_outputs_open_to_an_error() {
        for tool in TOOLS {
            let input = tool.input_schema();
            let output = tool.output_schema();
            assert_eq!(input["additionalProperties"], false, "{}", tool.name);
            assert_eq!(output["anyOf"][1]["required"], json!(["error"]), "{}", tool.name);
            assert!(output.get("additionalProperties").is_none(), "{}", tool.name);
            for text in [input.to_string(), output.to_string()] {
                assert!(!text.contains("$ref") && !text.contains("\"format\""), "{}", tool.name);
            }
        }
    }
}
