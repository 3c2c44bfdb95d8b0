//! Generates held messages and handoffs from parts of every kind and size. Each text that arrives must have been
//! shown to its sender, or named as not shown.
//! Spec: §11 "Held messages", §11 "Handoffs"
//!
//! `SHOWN_SEEDS=100..200` runs other seeds.

#[cfg(target_os = "linux")]
mod handoffs;
mod messages;

use std::ops::Range;

use messaging_client::{Place, files};
use messaging_core::b64;
use messaging_core::file::StoredFile;
use serde_json::Value;

use crate::harness::{E2eDevice, wait};

fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("SHOWN_SEEDS") else { return default };
    let (first, end) = range.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

/// Downloads a file that a device has received.
fn download(device: &E2eDevice, file: &StoredFile) -> Vec<u8> {
    wait("a file", || files::load(&Place::home(device.home()), file).ok())
}

/// Returns all that a device can read in a value that it has received, with the contents of its files.
fn read_all(device: &E2eDevice, value: &Value) -> String {
    let ascii = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace('\0', "");
    match value {
        Value::Array(items) => items.iter().map(|item| read_all(device, item)).collect(),
        Value::Object(members) => {
            let stored = StoredFile::of_part(members).map(|file| download(device, &file));
            let inline = value["raw"].as_str().map(|raw| b64::decode_standard(raw).unwrap());
            let contents = stored.or(inline).map(|bytes| ascii(&bytes));
            members.values().map(|member| read_all(device, member)).chain(contents).collect()
        }
        other => other.to_string(),
    }
}
