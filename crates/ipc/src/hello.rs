//! The daemon's first line on every connection.
//!
//! A client talks only to the daemon of its own version, so every other type here can change freely.
//! The exception is a process that was already waiting when its daemon was upgraded, such as a worker's keeper.
//! Spec: §8.2 "Hello"

use messaging_core::json;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The IPC protocol version of this build.
pub const PROTOCOL: u64 = 1;

/// The version of this build.
///
/// With debug assertions, `MESSAGING_TEST_RELEASE` overrides the version, so that tests can run two
/// versions together. Release builds ignore it.
#[must_use]
pub fn release() -> &'static str {
    #[cfg(debug_assertions)]
    {
        static PRETENDED: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
        if let Some(release) = PRETENDED.get_or_init(|| std::env::var(RELEASE_VARIABLE).ok()) {
            return release;
        }
    }
    env!("CARGO_PKG_VERSION")
}

/// The environment variable with which tests override the version.
#[cfg(debug_assertions)]
const RELEASE_VARIABLE: &str = "MESSAGING_TEST_RELEASE";

/// The maximum length of a hello line, in bytes.
pub const HELLO_BYTES: usize = 4_096;

/// The daemon's identification. Every version keeps this format, so that any client can identify
/// the daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Hello {
    /// The program.
    pub daemon: Program,
    /// The daemon's version.
    pub version: String,
    /// The daemon's IPC protocol version.
    pub protocol: u64,
    /// The daemon's process id.
    pub pid: u32,
    /// Set if the daemon runs under a supervising host, which must authorize each human-tier and
    /// admin-tier call with a grant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deployment: Option<Deployment>,
}

/// The program that sends the hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Program {
    /// The daemon.
    #[serde(rename = "messagingd")]
    Messagingd,
}

/// The host that runs the daemon, if the person does not run it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Deployment {
    /// A Jelly host.
    Jelly,
}

/// The reason why a client cannot use a daemon. All are reported as `daemon_mismatch`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The first line is not a hello.
    NotAHello,
    /// The daemon has another version or protocol.
    Release {
        /// The daemon's version, sanitized for display.
        daemon: String,
    },
}

impl Hello {
    /// Creates this build's hello.
    pub fn new(pid: u32, deployment: Option<Deployment>) -> Self {
        Self {
            daemon: Program::Messagingd,
            version: release().to_owned(),
            protocol: PROTOCOL,
            pid,
            deployment,
        }
    }

    /// Serializes the hello as a line, including the line feed.
    pub fn line(&self) -> Vec<u8> {
        crate::line::print(&json!({ "jsonrpc": "2.0", "method": "hello", "params": self }))
    }

    /// Parses the first line of a connection, from a daemon of any version.
    ///
    /// Errors: [`Mismatch::NotAHello`].
    pub fn parse(line: &[u8]) -> Result<Self, Mismatch> {
        let parse_hello = || {
            let value = json::parse(line, HELLO_BYTES).ok()?;
            let field_equals = |name, text| value.get(name).and_then(Value::as_str) == Some(text);
            if !field_equals("jsonrpc", "2.0")
                || !field_equals("method", "hello")
                || value.get("id").is_some()
            {
                return None;
            }
            let hello: Self = json::decode(value.get("params")?).ok()?;
            // A daemon up to 0.7.0, which an upgrade has yet to restart, says 0.1.0 in `version`.
            Some(match value["params"]["daemonVersion"].as_str() {
                Some(version) => Self { version: version.to_owned(), ..hello },
                None => hello,
            })
        };
        parse_hello().ok_or(Mismatch::NotAHello)
    }

    /// Whether the daemon is of an earlier version than this build.
    #[must_use]
    pub fn is_older(&self) -> bool {
        version_numbers(&self.version) < version_numbers(release())
    }

    /// Checks that the daemon is of this build's version.
    ///
    /// Errors: [`Mismatch::Release`], unless the daemon has the same version and protocol.
    pub fn admit(self) -> Result<Self, Mismatch> {
        if self.protocol == PROTOCOL && self.version == release() {
            Ok(self)
        } else {
            let daemon = messaging_core::peer_text::one_line(&self.version, 40);
            Err(Mismatch::Release { daemon })
        }
    }
}

/// Returns a version's major, minor and patch numbers.
fn version_numbers(version: &str) -> Vec<u64> {
    version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).take(3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_reads_back() {
        let hello = Hello::new(42, Some(Deployment::Jelly));
        let line = hello.line();
        assert_eq!(line.last(), Some(&b'\n'));
        assert_eq!(Hello::parse(&line).unwrap().admit(), Ok(hello));
    }

    #[test]
    fn hello_has_the_true_version_and_any_other_is_a_mismatch() {
        for (version, is_older) in [("0.2.1", true), ("0.100.0-rc.1", false)] {
            let line = Hello { version: version.into(), ..Hello::new(1, None) }.line();
            let written: Value = serde_json::from_slice(&line).unwrap();
            assert_eq!(written["params"]["version"], version);

            let hello = Hello::parse(&line).unwrap();
            assert_eq!(hello.is_older(), is_older);
            assert_eq!(hello.admit(), Err(Mismatch::Release { daemon: version.into() }));
        }
    }

    #[test]
    fn daemon_that_awaits_its_first_restart_is_named_correctly() {
        let line = br#"{"jsonrpc":"2.0","method":"hello","params":{"daemon":"messagingd","version":"0.1.0","daemonVersion":"0.7.0","protocol":1,"pid":1}}"#;
        assert_eq!(Hello::parse(line).unwrap().version, "0.7.0");
    }

    #[test]
    fn later_members_are_ignored_and_other_lines_refused() {
        let line = br#"{"jsonrpc":"2.0","method":"hello","params":{"daemon":"messagingd","version":"9","protocol":1,"pid":1,"later":[]},"x":1}"#;
        let hello = Hello::parse(line).unwrap();
        assert_eq!(hello.version, "9");
        for bad in [
            &b""[..],
            b"{}",
            b"SSH-2.0-x",
            br#"{"jsonrpc":"2.0","method":"hello","params":{"daemon":"other","version":"1","protocol":1,"pid":1}}"#,
            br#"{"jsonrpc":"2.0","id":1,"method":"hello","params":{"daemon":"messagingd","version":"1","protocol":1,"pid":1}}"#,
            br#"{"jsonrpc":"2.0","method":"hi","params":{"daemon":"messagingd","version":"1","protocol":1,"pid":1}}"#,
        ] {
            assert_eq!(Hello::parse(bad), Err(Mismatch::NotAHello));
        }
        let long = Hello { version: "9".repeat(5_000), ..Hello::new(1, None) };
        assert_eq!(Hello::parse(&long.line()), Err(Mismatch::NotAHello));
    }

    #[test]
    fn another_protocol_is_a_mismatch() {
        let hello = Hello { protocol: 2, ..Hello::new(1, None) };
        assert!(matches!(hello.admit(), Err(Mismatch::Release { .. })));
    }
}
