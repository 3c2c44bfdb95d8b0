//! A vector file while it is being written.

use std::fmt::Write as _;

use messaging_core::code::Code;
use messaging_core::keys::{EncSecret, Identity, SigningKey};
use messaging_core::testing::SeededRandom;
use serde_json::{Map, Value, json};

use crate::args::{VectorCaseArgs, VectorOpError, VectorOpResult};
use crate::file::{put_shared, same_json};
use crate::ops;

/// A case that did not have its expected outcome.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{case}: {fault}")]
pub struct VectorWriteError {
    /// The case's name.
    pub case: String,
    /// A description of the failure.
    pub fault: String,
}

/// The result of writing part of a vector file.
pub(super) type VectorWriteResult = Result<(), VectorWriteError>;

/// A vector file while it is being written.
#[derive(Debug, Default)]
pub struct VectorFileBuilder {
    about: &'static str,
    signing_keys: Vec<(String, Value)>,
    encryption_keys: Vec<(String, Value)>,
    shared: Map<String, Value>,
    cases: Vec<Value>,
}

impl VectorFileBuilder {
    pub(super) fn new(about: &'static str) -> Self {
        VectorFileBuilder { about, ..VectorFileBuilder::default() }
    }

    /// Creates a party whose two keys derive from `number`, and lists them under `name`.
    pub(super) fn add_identity(&mut self, name: &str, number: u64) -> Identity {
        let identity = Identity::generate(&mut SeededRandom::new(number));
        self.signing_key(name, &identity.signing);
        self.encryption_key(name, &identity.enc);
        identity
    }

    /// Lists a signing key.
    pub(super) fn signing_key(&mut self, name: &str, key: &SigningKey) {
        let entry = json!({"seed": text(&*key.seed()), "public": key.machine()});
        self.signing_keys.push((name.to_owned(), entry));
    }

    /// Lists an encryption key.
    pub(super) fn encryption_key(&mut self, name: &str, key: &EncSecret) {
        let entry = json!({"private": text(&*key.to_bytes()), "public": key.public()});
        self.encryption_keys.push((name.to_owned(), entry));
    }

    /// Stores a value that several cases use, and returns a reference to it.
    pub(super) fn share(&mut self, name: impl Into<String>, value: Value) -> Value {
        let name = name.into();
        let reference = json!({"$shared": name});
        self.shared.insert(name, value);
        reference
    }

    /// Adds a case that must succeed, and records its actual result as the expected one.
    pub(super) fn record_result(
        &mut self,
        name: impl Into<String>,
        op: &str,
        input: Value,
    ) -> VectorWriteResult {
        let name = name.into();
        match self.run(&name, op, &input)? {
            Ok(result) => self.add(name, op, input, json!({"ok": result})),
            Err(refusal) => write_error(name, format!("refused: {refusal:?}")),
        }
    }

    /// Adds a case that must return exactly this result.
    pub(super) fn expect_result(
        &mut self,
        name: impl Into<String>,
        op: &str,
        input: Value,
        expected: Value,
    ) -> VectorWriteResult {
        let name = name.into();
        match self.run(&name, op, &input)? {
            Ok(result) if same_json(&result, &expected) => {
                self.add(name, op, input, json!({"ok": expected}))
            }
            other => write_error(name, format!("gave {other:?}, not {expected}")),
        }
    }

    /// Adds a case that must be refused with this code.
    pub(super) fn expect_refusal(
        &mut self,
        name: impl Into<String>,
        op: &str,
        input: Value,
        code: Code,
    ) -> VectorWriteResult {
        let name = name.into();
        match self.run(&name, op, &input)? {
            Err(VectorOpError::Code(got)) if got == code => {
                self.add(name, op, input, json!({"error": code.as_str()}))
            }
            other => write_error(name, format!("gave {other:?}, not {code}")),
        }
    }

    fn run(&self, name: &str, op: &str, input: &Value) -> Result<VectorOpResult, VectorWriteError> {
        let mut input = input.clone();
        if let Err(missing) = put_shared(&mut input, &self.shared) {
            return write_error(name, missing.to_string());
        }
        match (ops::lookup(op), input.as_object()) {
            (Some(run), Some(input)) => Ok(run(&VectorCaseArgs::new(input))),
            (None, _) => write_error(name, format!("no kind {op}")),
            (_, None) => write_error(name, "the input is no object"),
        }
    }

    fn add(&mut self, name: String, op: &str, input: Value, expect: Value) -> VectorWriteResult {
        if self.cases.iter().any(|case| case["name"] == name.as_str()) {
            return write_error(name, "this name is taken");
        }
        let mut input = input;
        input["op"] = json!(op);
        self.cases.push(json!({"name": name, "input": input, "expect": expect}));
        Ok(())
    }

    /// Renders the file with one line per case, key or shared value, so that diffs are readable.
    pub fn print(&self) -> String {
        let mut out = String::from("{\n");
        let _ = writeln!(out, "  \"about\": {},", json!(self.about));
        members(&mut out, "signingKeys", self.signing_keys.iter().map(|(name, key)| (name, key)));
        members(
            &mut out,
            "encryptionKeys",
            self.encryption_keys.iter().map(|(name, key)| (name, key)),
        );
        members(&mut out, "shared", self.shared.iter());
        out.push_str("  \"cases\": [\n");
        for (index, case) in self.cases.iter().enumerate() {
            let comma = if index + 1 < self.cases.len() { "," } else { "" };
            let _ = writeln!(
                out,
                "    {{\"name\": {}, \"input\": {}, \"expect\": {}}}{comma}",
                case["name"], case["input"], case["expect"]
            );
        }
        out.push_str("  ]\n}\n");
        out
    }
}

/// Writes a JSON object with one member per line. Writes nothing if it has no members.
fn members<'a>(
    out: &mut String,
    title: &str,
    members: impl ExactSizeIterator<Item = (&'a String, &'a Value)>,
) {
    let count = members.len();
    if count == 0 {
        return;
    }
    let _ = writeln!(out, "  {}: {{", json!(title));
    for (index, (name, value)) in members.enumerate() {
        let comma = if index + 1 < count { "," } else { "" };
        let _ = writeln!(out, "    {}: {value}{comma}", json!(name));
    }
    out.push_str("  },\n");
}

fn write_error<T>(
    case: impl Into<String>,
    fault: impl Into<String>,
) -> Result<T, VectorWriteError> {
    Err(VectorWriteError { case: case.into(), fault: fault.into() })
}

/// Bytes in base64url.
pub(super) fn text(bytes: &[u8]) -> String {
    messaging_core::b64::encode(bytes)
}

/// Converts an error that the core crate returned while building a value to a `VectorWriteError`.
pub(super) fn or_write_error<T, E: std::fmt::Display>(
    what: &str,
    result: Result<T, E>,
) -> Result<T, VectorWriteError> {
    result.or_else(|cause| write_error(what, cause.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::VectorFile;

    #[test]
    fn printed_vector_file_parses_and_passes() {
        let mut book = VectorFileBuilder::new("x");
        let _ = book.add_identity("ada", 1);
        let hex = book.share("bytes", json!("00ff"));
        book.record_result("pinned", "base64url_encode", json!({"hex": hex})).unwrap();
        book.expect_refusal(
            "refused",
            "base64url_decode",
            json!({"text": "="}),
            Code::InvalidRequest,
        )
        .unwrap();
        let file = VectorFile::parse(book.print().as_bytes()).unwrap();
        assert_eq!(file.cases.len(), 2);
        assert_eq!(crate::check::run(&file).passed, 2);
    }

    #[test]
    fn vector_case_with_an_unexpected_result_is_not_written() {
        let mut book = VectorFileBuilder::new("x");
        let good = json!({"hex": "00"});
        assert!(
            book.expect_result("a", "base64url_encode", good.clone(), json!({"text": "AB"}))
                .is_err()
        );
        assert!(book.expect_refusal("b", "base64url_encode", good.clone(), Code::Expired).is_err());
        assert!(book.record_result("c", "base64url_decode", json!({"text": "="})).is_err());
        assert!(book.record_result("d", "base64url_decode", json!({})).is_err());
        assert!(book.record_result("e", "no_such_kind", json!({})).is_err());
        book.record_result("f", "base64url_encode", good.clone()).unwrap();
        assert!(book.record_result("f", "base64url_encode", good).is_err());
    }
}
