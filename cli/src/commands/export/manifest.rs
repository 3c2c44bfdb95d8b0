//! The export's manifest: a summary of its content, and the hashes of its files.

use messaging_core::time::Ms;
use messaging_ipc::methods::archive::Held;
use serde_json::{Value, json};

use super::folder::{ExportFileWriter, ExportManifestEntry};
use crate::error::CliError;
use crate::terminal::render::{self, timestamp};

/// The content of `manifest.json`.
#[derive(Clone, Debug)]
pub(super) struct ExportManifest {
    format: &'static str,
    at: Ms,
    machine: Option<String>,
    pub(super) with: Option<String>,
    pub(super) since: Option<Ms>,
    pub(super) messages: u64,
    /// The number of messages whose text was not stored.
    pub(super) without_text: u64,
    pub(super) files: Vec<ExportManifestEntry>,
}

impl ExportManifest {
    pub(super) fn new(format: &'static str, at: Ms, machine: Option<String>) -> Self {
        Self {
            format,
            at,
            machine,
            with: None,
            since: None,
            messages: 0,
            without_text: 0,
            files: Vec::new(),
        }
    }

    /// Counts one message.
    pub(super) fn count(&mut self, entry: &Held) {
        self.messages += 1;
        if let Held::Mail(mail) = entry
            && mail.message.is_none()
        {
            self.without_text += 1;
        }
    }

    /// Returns the manifest as JSON.
    pub(super) fn to_json(&self) -> Value {
        let files: Vec<Value> = self
            .files
            .iter()
            .map(|file| json!({"name": file.name, "bytes": file.bytes, "sha256": file.sha256}))
            .collect();
        let mut manifest_json = json!({
            "v": 1, "format": self.format, "at": timestamp(self.at), "messages": self.messages,
            "withoutText": self.without_text, "files": files,
        });
        if let Some(machine) = &self.machine {
            manifest_json["machine"] = json!(machine);
        }
        if let Some(with) = &self.with {
            manifest_json["with"] = json!(with);
        }
        if let Some(since) = self.since {
            manifest_json["since"] = json!(timestamp(since));
        }
        manifest_json
    }

    /// Writes the manifest to its file.
    pub(super) fn write(&self, mut file: ExportFileWriter) -> Result<(), CliError> {
        file.write((render::format_json(&self.to_json(), true) + "\n").as_bytes())?;
        file.finish().map(drop)
    }
}
