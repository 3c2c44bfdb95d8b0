//! Removes the `null` and `""` that models send for the optional arguments which they do not use.
//! Spec: §11
//!
//! Nothing else is repaired, because the hook reads the raw arguments to find the files of a call.

use serde_json::Value;

/// Removes each optional member that is `null`, or `""` where that is no valid value, at any depth.
pub(crate) fn remove(schema: &Value, arguments: &mut Value) {
    match arguments {
        Value::Object(members) => {
            // A file has a path or a content, so an empty content beside a path is no empty file.
            let has_path =
                members.get("path").and_then(Value::as_str).is_some_and(|path| !path.is_empty());
            members.retain(|name, value| {
                let Some(property_schema) = schema["properties"].get(name) else { return true };
                remove(property_schema, value);

                let mut required = schema["required"].as_array().into_iter().flatten();
                let may_be_empty = property_schema["minLength"] == 0 && !has_path;
                let is_placeholder = value.is_null() || (*value == "" && !may_be_empty);
                !is_placeholder || required.any(|other| other == name)
            });
        }
        Value::Array(items) => {
            for item in items.iter_mut() {
                remove(&schema["items"], item);
            }
        }
        _ => {}
    }
}
