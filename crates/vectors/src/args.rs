//! A case's arguments and an operation's outcome.

use data_encoding::HEXLOWER;
use messaging_core::code::{Code, Failure};
use serde_json::{Map, Value};

/// Why an operation gave no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VectorOpError {
    /// The input under test was refused with this code.
    Code(Code),
    /// The input was refused with a code of another protocol.
    Named(&'static str),
    /// The case itself is broken: this argument is missing or has the wrong type. This never counts
    /// as a pass.
    Case(&'static str),
}

impl From<Code> for VectorOpError {
    fn from(code: Code) -> Self {
        VectorOpError::Code(code)
    }
}

impl From<Failure> for VectorOpError {
    fn from(failure: Failure) -> Self {
        VectorOpError::Code(failure.code)
    }
}

/// The result of an operation: a value to compare, or the refusal.
pub type VectorOpResult = Result<Value, VectorOpError>;

/// The arguments of one case, with `$shared` references resolved.
///
/// The accessors fail with [`VectorOpError::Case`]. An argument of the wrong type is a bug in the vector,
/// and must not be mistaken for the `invalid_request` that a case may expect. The input under test
/// is instead parsed by the operation, using the core crate.
#[derive(Debug, Clone, Copy)]
pub struct VectorCaseArgs<'a>(&'a Map<String, Value>);

impl<'a> VectorCaseArgs<'a> {
    /// Wraps the arguments in `input`. Its `op` member is ignored.
    pub fn new(input: &'a Map<String, Value>) -> Self {
        VectorCaseArgs(input)
    }

    /// Returns an optional argument.
    pub fn opt(&self, name: &'static str) -> Option<&'a Value> {
        self.0.get(name)
    }

    /// Returns a required argument.
    pub fn value(&self, name: &'static str) -> Result<&'a Value, VectorOpError> {
        self.opt(name).ok_or(VectorOpError::Case(name))
    }

    /// Returns a string argument.
    pub fn text(&self, name: &'static str) -> Result<&'a str, VectorOpError> {
        self.value(name)?.as_str().ok_or(VectorOpError::Case(name))
    }

    /// Returns an array argument.
    pub fn list(&self, name: &'static str) -> Result<&'a [Value], VectorOpError> {
        let list = self.value(name)?.as_array().ok_or(VectorOpError::Case(name))?;
        Ok(list)
    }

    /// Returns an object argument.
    pub fn object(&self, name: &'static str) -> Result<VectorCaseArgs<'a>, VectorOpError> {
        self.value(name)?.as_object().map(VectorCaseArgs).ok_or(VectorOpError::Case(name))
    }

    /// Returns a non-negative integer argument.
    pub fn int(&self, name: &'static str) -> Result<u64, VectorOpError> {
        self.value(name)?.as_u64().ok_or(VectorOpError::Case(name))
    }

    /// Returns an optional non-negative integer argument.
    pub fn opt_int(&self, name: &'static str) -> Result<Option<u64>, VectorOpError> {
        match self.opt(name) {
            None => Ok(None),
            Some(value) => value.as_u64().map(Some).ok_or(VectorOpError::Case(name)),
        }
    }

    /// Returns a boolean argument, which defaults to false.
    pub fn flag(&self, name: &'static str) -> Result<bool, VectorOpError> {
        match self.opt(name) {
            None => Ok(false),
            Some(value) => value.as_bool().ok_or(VectorOpError::Case(name)),
        }
    }

    /// Decodes a hexadecimal argument.
    pub fn hex(&self, name: &'static str) -> Result<Vec<u8>, VectorOpError> {
        hex_decode(self.text(name)?).ok_or(VectorOpError::Case(name))
    }

    /// Decodes a base64url argument of exactly `N` bytes.
    pub fn bytes<const N: usize>(&self, name: &'static str) -> Result<[u8; N], VectorOpError> {
        messaging_core::b64::decode_array(self.text(name)?).map_err(|_| VectorOpError::Case(name))
    }
}

/// Decodes hexadecimal text, two digits per byte. Returns `None` for invalid input.
pub fn hex_decode(text: &str) -> Option<Vec<u8>> {
    let digits = text.as_bytes();
    if !digits.len().is_multiple_of(2) {
        return None;
    }
    digits
        .chunks_exact(2)
        .map(|pair| match pair {
            [high, low] => Some((hex_digit(*high)? << 4) | hex_digit(*low)?),
            _ => None,
        })
        .collect()
}

/// Encodes `bytes` as lowercase hexadecimal.
pub fn hex_encode(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

fn hex_digit(digit: u8) -> Option<u8> {
    match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        b'A'..=b'F' => Some(digit - b'A' + 10),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn hexadecimal_round_trips() {
        assert_eq!(hex_decode("00ffA1"), Some(vec![0, 255, 161]));
        assert_eq!(hex_encode(&[0, 255, 161]), "00ffa1");
        for bad in ["0", "0g", "0x00", "é0"] {
            assert_eq!(hex_decode(bad), None, "{bad}");
        }
    }

    #[test]
    fn an_argument_of_another_type_is_the_fault_of_the_case() {
        let input = json!({"n": "1", "t": 1});
        let args = VectorCaseArgs::new(input.as_object().unwrap());
        assert_eq!(args.int("n"), Err(VectorOpError::Case("n")));
        assert_eq!(args.text("t"), Err(VectorOpError::Case("t")));
        assert_eq!(args.text("absent"), Err(VectorOpError::Case("absent")));
        assert_eq!(args.opt_int("absent"), Ok(None));
    }
}
