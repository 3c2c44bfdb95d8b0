//! The requests that a client sends, one per line.
//! Spec: §8.2

mod id_scanner;

use messaging_core::json;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::error::{Refusal, RpcError};
use crate::line::LINE_BYTES;

pub use id_scanner::RequestIdScanner;

/// The longest `grant`, bytes.
pub const GRANT_BYTES: usize = 8_192;

/// A request id, chosen by the client and echoed in the response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestId {
    /// 1 to 64 characters.
    Text(String),
    /// Within ±(2^53 − 1).
    Number(i64),
}

impl RequestId {
    /// Finds the id in a line that [`Request::parse`] has refused as [`BadRequest::NotJson`].
    pub fn find_in(line: &[u8]) -> Option<Self> {
        Self::of(&RequestIdScanner::default().scan(line)?)
    }

    fn of(value: &Value) -> Option<Self> {
        match value {
            Value::String(text) if (1..=64).contains(&text.chars().count()) => {
                Some(Self::Text(text.clone()))
            }
            Value::Number(_) => json::decode(value).ok().map(Self::Number),
            _ => None,
        }
    }
}

impl Serialize for RequestId {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => to.serialize_str(text),
            Self::Number(number) => to.serialize_i64(*number),
        }
    }
}

impl<'de> Deserialize<'de> for RequestId {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(from)?;
        Self::of(&value).ok_or_else(|| D::Error::custom("an id"))
    }
}

/// A well-formed request whose method and parameters have not been parsed yet.
#[derive(Clone, PartialEq)]
pub struct Request {
    /// The id to echo in the response.
    pub id: RequestId,
    /// The method's name, which may be unknown.
    pub method: String,
    /// The parameters, which default to `{}`. A non-object is rejected when they are parsed.
    pub params: Option<Value>,
    /// A supervising host's grant for this call, not yet parsed. Only a daemon that runs under such
    /// a host reads it, and it is never logged.
    pub grant: Option<Value>,
}

/// A line that is not a valid request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BadRequest {
    /// The line is not valid wire JSON: -32700.
    NotJson,
    /// The value is not a request object: -32600. The response uses the id, if there was one.
    NotARequest(Option<RequestId>),
}

impl BadRequest {
    /// Returns the id for the response. For a line that is not JSON, use [`RequestId::find_in`].
    pub fn id(&self) -> Option<&RequestId> {
        match self {
            Self::NotJson => None,
            Self::NotARequest(id) => id.as_ref(),
        }
    }

    /// Returns the error for the response.
    pub fn error(&self) -> RpcError {
        match self {
            Self::NotJson => Refusal::NotJson.into(),
            Self::NotARequest(_) => Refusal::NotARequest.into(),
        }
    }
}

impl Request {
    /// Reads one line.
    ///
    /// Errors: [`BadRequest`] for invalid wire JSON, an array, an unknown field, or a missing, null
    /// or fractional id.
    pub fn parse(line: &[u8]) -> Result<Self, BadRequest> {
        let value = json::parse(line, LINE_BYTES).map_err(|_| BadRequest::NotJson)?;
        let Value::Object(mut members) = value else {
            return Err(BadRequest::NotARequest(None));
        };
        let id = members.remove("id").as_ref().and_then(RequestId::of);
        let version = members.remove("jsonrpc");
        let method = members.remove("method");
        let params = members.remove("params");
        let grant = members.remove("grant");
        match (id, method) {
            (Some(id), Some(Value::String(method)))
                if version.as_ref().and_then(Value::as_str) == Some("2.0")
                    && members.is_empty() =>
            {
                Ok(Self { id, method, params, grant })
            }
            (id, _) => Err(BadRequest::NotARequest(id)),
        }
    }

    /// Serializes the request as a line, including the line feed.
    pub fn line(&self) -> Vec<u8> {
        let mut members = Map::new();
        members.insert("jsonrpc".to_owned(), "2.0".into());
        members.insert(
            "id".to_owned(),
            match &self.id {
                RequestId::Text(text) => text.clone().into(),
                RequestId::Number(number) => (*number).into(),
            },
        );
        members.insert("method".to_owned(), self.method.clone().into());
        for (name, value) in [("params", &self.params), ("grant", &self.grant)] {
            if let Some(value) = value {
                members.insert(name.to_owned(), value.clone());
            }
        }
        crate::line::print(&members)
    }
}

impl core::fmt::Debug for Request {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Request")
            .field("id", &self.id)
            .field("method", &self.method)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[track_caller]
    fn code(line: &str) -> Option<i64> {
        Request::parse(line.as_bytes()).err().map(|bad| bad.error().code)
    }

    #[test]
    fn a_request_reads_back() {
        let line = br#"{"jsonrpc":"2.0","id":"a","method":"x.y","params":{"k":1},"grant":"g"}"#;
        let request = Request::parse(line).unwrap();
        assert_eq!(Request::parse(&request.line()), Ok(request));
    }

    #[test]
    fn ids_are_texts_or_whole_numbers() {
        for id in ["1", "-9007199254740991", "1.0", "\"x\"", &format!("\"{}\"", "é".repeat(64))] {
            assert_eq!(
                code(&format!(r#"{{"jsonrpc":"2.0","id":{id},"method":"m"}}"#)),
                None,
                "{id}"
            );
        }
        for id in ["null", "1.5", "\"\"", "{}", "[1]", "true", &format!("\"{}\"", "x".repeat(65))] {
            assert_eq!(
                code(&format!(r#"{{"jsonrpc":"2.0","id":{id},"method":"m"}}"#)),
                Some(-32600),
                "{id}"
            );
        }
    }

    #[test]
    fn malformed_requests_are_refused() {
        for line in [
            "[]",
            r#"[{"jsonrpc":"2.0","id":1,"method":"m"}]"#,
            r#"{"jsonrpc":"2.0","method":"m"}"#,
            r#"{"jsonrpc":"1.0","id":1,"method":"m"}"#,
            r#"{"id":1,"method":"m"}"#,
            r#"{"jsonrpc":"2.0","id":1}"#,
            r#"{"jsonrpc":"2.0","id":1,"method":2}"#,
            r#"{"jsonrpc":"2.0","id":1,"method":"m","extra":0}"#,
            "5",
        ] {
            assert_eq!(code(line), Some(-32600), "{line}");
        }
        for line in ["", "{", r#"{"jsonrpc":"2.0","id":1,"id":2,"method":"m"}"#, "\u{feff}{}"] {
            assert_eq!(code(line), Some(-32700), "{line}");
        }
    }

    #[test]
    fn the_answer_carries_the_id_when_there_is_one() {
        let bad = Request::parse(br#"{"jsonrpc":"2.0","id":7,"method":"m","x":1}"#).unwrap_err();
        assert_eq!(bad.id(), Some(&RequestId::Number(7)));
    }

    #[test]
    fn id_is_found_before_and_after_every_kind_of_invalid_json() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        let values: [&[u8]; 9] = [
            b"6.022e23",
            b"9007199254740993",
            b"1e999",
            b"NaN",
            b"[1,]",
            br#""\ud800""#,
            b"\"\xff\x01\"",
            br#"{"id":8,"id":9}"#,
            deep.as_bytes(),
        ];
        for value in values {
            for (start, end) in [(r#"{"id":7,"params":"#, "}"), (r#"{"params":"#, r#", "id": 7}"#)]
            {
                let line = [start.as_bytes(), value, end.as_bytes()].concat();
                assert_eq!(Request::parse(&line), Err(BadRequest::NotJson));
                assert_eq!(RequestId::find_in(&line), Some(RequestId::Number(7)), "{line:?}");
            }
        }

        for line in [r#"{"id":6.022e23}"#, r#"{"id":7"#, r#"{"params":{"id":7,"n":NaN}}"#] {
            assert_eq!(RequestId::find_in(line.as_bytes()), None, "{line}");
        }
    }

    #[test]
    fn a_mutated_request_is_refused_or_reads_back() {
        let valid = serde_json::json!({"jsonrpc": "2.0", "id": "a", "method": "x.y", "params": {"k": [1]}, "grant": "g"});
        let mut accepted = 0;
        for mutation in messaging_core::testing::mutations(&valid) {
            let Ok(request) = Request::parse(mutation.to_string().as_bytes()) else { continue };
            assert!(mutation["jsonrpc"] == "2.0" && mutation["method"].is_string(), "{mutation}");
            assert_eq!(Request::parse(&request.line()), Ok(request));
            accepted += 1;
        }
        assert!(accepted > 0);
    }

    proptest! {
        #[test]
        fn parse_error_never_quotes_the_bad_line(word in "[a-z]{12,20}") {
            let line = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"m","{word}":"{word}"}}"#);
            let bad = Request::parse(line.as_bytes()).unwrap_err();
            prop_assert!(!serde_json::to_string(&bad.error()).unwrap().contains(&word));
        }
    }
}
