//! Parses an OpenCode service's registration, and builds the request that wakes it.
//! Spec: §8.6

use messaging_core::ids::Ulid;
use messaging_core::{b64, json};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::WakeAttemptOutcome;

/// The maximum size of a registration file, in bytes.
pub const REGISTRATION_BYTES: usize = 4_096;

/// An OpenCode service's process id and loopback address. This type cannot be printed, because it
/// may contain a password.
pub struct OpenCodeRegistration {
    pid: i64,
    host: &'static str,
    port: u16,
    password: Option<String>,
}

impl OpenCodeRegistration {
    /// Reads a registration file.
    ///
    /// Errors: `Malformed` unless the file is wire JSON of at most 4 KiB with an integer `pid`, a
    /// string `url` and an optional string `password`; `NotLoopback` if `url` is not a bare `http`
    /// loopback origin.
    pub fn read(bytes: &[u8]) -> Result<Self, WakeAttemptOutcome> {
        let value =
            json::parse(bytes, REGISTRATION_BYTES).map_err(|_| WakeAttemptOutcome::Malformed)?;
        let get_field = |name| value.get(name);
        let pid = get_field("pid").and_then(Value::as_i64).ok_or(WakeAttemptOutcome::Malformed)?;
        let url = get_field("url").and_then(Value::as_str).ok_or(WakeAttemptOutcome::Malformed)?;
        let password = match get_field("password") {
            None => None,
            Some(Value::String(password)) => Some(password.clone()),
            Some(_) => return Err(WakeAttemptOutcome::Malformed),
        };
        let (host, port) = loopback_origin(url).ok_or(WakeAttemptOutcome::NotLoopback)?;
        Ok(Self { pid, host, port, password })
    }

    /// Whether process `pid` wrote the registration. The caller must check that the process is
    /// alive.
    #[must_use]
    pub fn is_written_by(&self, pid: u32) -> bool {
        self.pid == i64::from(pid)
    }

    /// The host part of the address: `127.0.0.1`, `[::1]` or `localhost`.
    #[must_use]
    pub fn host(&self) -> &'static str {
        self.host
    }

    /// The port.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the `authorization` header, or `None` without a password.
    #[must_use]
    pub fn authorization(&self) -> Option<String> {
        let password = self.password.as_ref()?;
        let credentials = format!("opencode:{password}");
        Some(format!("Basic {}", b64::encode_standard(credentials.as_bytes())))
    }
}

/// Returns the host and port of a bare `http` loopback origin, which has no user, path or query.
fn loopback_origin(url: &str) -> Option<(&'static str, u16)> {
    let rest = url.strip_prefix("http://")?;
    let (host, rest) = HOSTS.iter().find_map(|host| Some((*host, rest.strip_prefix(host)?)))?;
    let port = match rest.strip_prefix(':') {
        None if rest.is_empty() => 80,
        Some(digits) if !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()) => {
            digits.parse().ok().filter(|port| *port != 0)?
        }
        _ => return None,
    };
    Some((host, port))
}

const HOSTS: [&str; 3] = ["127.0.0.1", "[::1]", "localhost"];

/// Builds the path and query of the wake request.
#[must_use]
pub fn wake_path(location: &str) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

    let location = utf8_percent_encode(location, ESCAPED);
    format!("/api/rpc/messaging.opencode/wake?location[directory]={location}")
}

/// Builds the body of the wake request.
#[must_use]
pub fn wake_body(session_id: &str, ids: &[Ulid]) -> String {
    let ids: Vec<&str> = ids.iter().map(Ulid::as_str).collect();
    json!({"input": {"sessionID": session_id, "envelopeIds": ids}}).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(value: Value) -> Result<OpenCodeRegistration, WakeAttemptOutcome> {
        OpenCodeRegistration::read(value.to_string().as_bytes())
    }

    #[test]
    fn a_registration_names_a_process_and_a_place_on_this_machine() {
        let read =
            read(json!({"pid": 7, "url": "http://127.0.0.1:4096", "password": "pw", "later": []}));
        let read = read.ok().unwrap();
        assert!(read.is_written_by(7) && !read.is_written_by(8));
        assert_eq!((read.host(), read.port()), ("127.0.0.1", 4096));
        // base64("opencode:pw")
        assert_eq!(read.authorization().as_deref(), Some("Basic b3BlbmNvZGU6cHc="));
        let bare =
            OpenCodeRegistration::read(br#"{"pid":1,"url":"http://localhost"}"#).ok().unwrap();
        assert_eq!((bare.host(), bare.port(), bare.authorization()), ("localhost", 80, None));
    }

    #[test]
    fn url_other_than_a_bare_loopback_origin_is_refused() {
        for url in [
            "https://127.0.0.1:1",
            "http://127.0.0.2:1",
            "http://0.0.0.0:1",
            "http://192.0.2.1:1",
            "http://localhost.evil.example:1",
            "http://127.0.0.1.evil.example:1",
            "http://localhost@evil.example",
            "http://u:p@localhost:1",
            "http://localhost:1/",
            "http://localhost:1/x",
            "http://localhost:1?x",
            "http://localhost:1#x",
            "http://localhost:",
            "http://localhost:0",
            "http://localhost:65536",
            "http://localhost:+1",
            "http://[::2]:1",
            "http://[::ffff:127.0.0.1]:1",
            "HTTP://localhost:1",
            " http://localhost:1",
            "",
        ] {
            let end = read(json!({"pid": 1, "url": url})).err();
            assert_eq!(end, Some(WakeAttemptOutcome::NotLoopback), "{url}");
        }
    }

    #[test]
    fn a_file_of_another_shape_is_refused() {
        for value in [
            json!([]),
            json!({"url": "http://localhost:1"}),
            json!({"pid": "1", "url": "http://localhost:1"}),
            json!({"pid": 1.5, "url": "http://localhost:1"}),
            json!({"pid": 1}),
            json!({"pid": 1, "url": ["http://localhost:1"]}),
            json!({"pid": 1, "url": "http://localhost:1", "password": 5}),
            json!({"pid": 1, "url": "http://localhost:1", "password": null}),
        ] {
            assert_eq!(read(value.clone()).err(), Some(WakeAttemptOutcome::Malformed), "{value}");
        }
        let twice = br#"{"pid":1,"pid":2,"url":"http://localhost:1"}"#;
        assert_eq!(OpenCodeRegistration::read(twice).err(), Some(WakeAttemptOutcome::Malformed));
        let mut long = br#"{"pid":1,"url":"http://localhost:1"}"#.to_vec();
        long.resize(REGISTRATION_BYTES, b' ');
        assert!(OpenCodeRegistration::read(&long).is_ok());
        long.push(b' ');
        assert_eq!(OpenCodeRegistration::read(&long).err(), Some(WakeAttemptOutcome::Malformed));
    }

    #[test]
    fn a_location_is_escaped_to_the_last_byte() {
        let path = wake_path("/home/x y/&?#%é");
        assert_eq!(
            path,
            "/api/rpc/messaging.opencode/wake?location[directory]=%2Fhome%2Fx%20y%2F%26%3F%23%25%C3%A9"
        );
    }

    #[test]
    fn the_body_names_the_session_and_the_items() {
        let id = Ulid::from_parts(messaging_core::time::Ms(1), [0; 10]);
        let body: Value = serde_json::from_str(&wake_body("s\"1", &[id])).unwrap();
        assert_eq!(body, json!({"input": {"sessionID": "s\"1", "envelopeIds": [id.as_str()]}}));
    }
}
