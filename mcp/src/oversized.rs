//! Refuses a line that is over the size limit, without keeping it in memory.
//! Spec: §11

use serde_json::{Value, json};

/// The longest line that a host may send, in bytes. The largest message fits even if JSON escapes each of its bytes.
pub(crate) const LINE_BYTES: usize = 4 * 1_024 * 1_024;
/// The maximum length, in bytes, of a top-level JSON member that is checked for the request's id.
const MEMBER_BYTES: usize = 256;
/// JSON-RPC's "Invalid Request".
const INVALID_REQUEST: i32 = -32_600;

/// A line that is being discarded. It is scanned for the request's id, because a host waits for an answer with that id
/// and some hosts write it last.
#[derive(Debug, Default)]
pub(crate) struct OversizedLineScanner {
    depth: usize,
    in_string: bool,
    escaped: bool,
    /// The start of the current top-level member.
    member: Vec<u8>,
    refused: bool,
}

impl OversizedLineScanner {
    /// Discards the next bytes of the line. Returns the error response once: as soon as the id is known, or else when
    /// the line `ends`.
    pub(crate) fn discard(&mut self, bytes: &[u8], ends: bool) -> Option<Vec<u8>> {
        if self.refused {
            return None;
        }
        let id = bytes.iter().find_map(|byte| self.scan(*byte)).or(ends.then_some(Value::Null))?;
        self.refused = true;
        let message =
            format!("too_large: the request is longer than {LINE_BYTES} bytes and was not run");
        let error = json!({ "code": INVALID_REQUEST, "message": message });
        Some(format!("{}\n", json!({ "jsonrpc": "2.0", "id": id, "error": error })).into_bytes())
    }

    /// Scans one byte. Returns the request's id if this byte ends the JSON member that holds it.
    fn scan(&mut self, byte: u8) -> Option<Value> {
        match (self.in_string, byte) {
            (true, _) if self.escaped => self.escaped = false,
            (true, b'\\') => self.escaped = true,
            (_, b'"') => self.in_string = !self.in_string,
            (false, b',' | b'}') if self.depth == 1 => {
                let id = id_in(&self.member);
                self.member.clear();
                return id;
            }
            (false, b'{' | b'[') => {
                self.depth = self.depth.saturating_add(1);
                return None;
            }
            (false, b'}' | b']') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        if self.depth == 1 && self.member.len() < MEMBER_BYTES {
            self.member.push(byte);
        }
        None
    }
}

fn id_in(member: &[u8]) -> Option<Value> {
    let value = member.trim_ascii().strip_prefix(b"\"id\"")?.trim_ascii().strip_prefix(b":")?;
    serde_json::from_slice(value).ok().filter(|id: &Value| id.is_string() || id.is_number())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_comes_once_and_has_the_requests_id_wherever_that_is() {
        for (line, id) in [
            (r#"{"id":7,"params":{"id":8}}"#, json!(7)),
            (r#"{"params":{"id":8,"a":["}\",\"id\":9,\\"]}, "id" : "a,}" }"#, json!("a,}")),
            (r#"{"method":"x","params":{"id":8}}"#, Value::Null),
            (r#"{"id":[1]}"#, Value::Null),
            ("]]}not json", Value::Null),
        ] {
            for size in 1..=line.len() {
                let mut oversized = OversizedLineScanner::default();
                let chunks = line.as_bytes().chunks(size).map(|chunk| (chunk, false));
                let answers: Vec<Value> = chunks
                    .chain([(&b"\n"[..], true)])
                    .filter_map(|(chunk, ends)| oversized.discard(chunk, ends))
                    .map(|answer| serde_json::from_slice(&answer).unwrap())
                    .collect();
                assert_eq!((answers.len(), &answers[0]["id"]), (1, &id), "{line}");
            }
        }
    }
}
