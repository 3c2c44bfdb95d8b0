//! Has Claude Code store a text in a new conversation.
//! Spec: §11 "Handoffs"

use std::io;
use std::process::Command;

use messaging_harness::version::HarnessVersion;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::spawn;

/// The oldest version that is known to obey the members of our message. Version 2.1.100 sends it to the model.
pub(super) const OLDEST: HarnessVersion = HarnessVersion(2, 1, 358);

pub(super) async fn is_signed_in(command: Command) -> io::Result<bool> {
    let output = spawn(command, &["auth", "status"])?.wait_with_output().await?;
    Ok(serde_json::from_slice::<Value>(&output.stdout)?["loggedIn"] == true)
}

/// Returns the id of the conversation.
pub(super) async fn store(command: Command, text: &str) -> io::Result<String> {
    // Without `--safe-mode` the project's hooks would run, and take this run for a conversation.
    let options = "-p --safe-mode --input-format stream-json --output-format stream-json --verbose";
    let mut child = spawn(command, &options.split(' ').collect::<Vec<_>>())?;
    // Without `client_composed`, an `@path` in the text would read that file.
    let message = json!({
        "type": "user", "message": {"role": "user", "content": text},
        "shouldQuery": false, "client_composed": true, "isSynthetic": true,
    });
    if let Some(mut input) = child.stdin.take() {
        input.write_all(format!("{message}\n").as_bytes()).await?;
    }

    let output = child.wait_with_output().await?;
    let mut events = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let id = events.find_map(|event| Some(event.ok()?["session_id"].as_str()?.to_owned()));
    match id {
        Some(id) if output.status.success() => Ok(id),
        _ => Err(io::Error::other(format!("it ended with {}", output.status))),
    }
}
