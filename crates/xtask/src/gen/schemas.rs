//! Generates `spec-vectors/schemas/`: a JSON Schema for each wire and IPC type.

use super::GeneratedFile;
use serde_json::Value;

/// Returns one page for each wire type, and one for each method and message of the daemon's
/// sockets.
pub(super) fn pages() -> Vec<GeneratedFile> {
    let wire = messaging_core::schema::schemas()
        .into_iter()
        .map(|(name, schema)| page(&format!("spec-vectors/schemas/wire/{name}.json"), &schema));
    let ipc = messaging_ipc::schema::documents()
        .into_iter()
        .map(|(name, schema)| page(&format!("spec-vectors/schemas/ipc/{name}.json"), &schema));
    wire.chain(ipc).collect()
}

fn page(path: &str, schema: &Value) -> GeneratedFile {
    GeneratedFile { path: path.to_owned(), text: format!("{schema:#}\n") }
}
