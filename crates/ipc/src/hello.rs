//! The daemon's first line on every connection.
//! Spec: §8.2 "Hello"

use messaging_core::json;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::error::{AGENT_METHODS_ONLY, RpcError};
use crate::methods::Method;

/// The IPC protocol version of this build.
pub const PROTOCOL: u64 = 1;

/// The oldest version whose clients and daemons work with this build. Its clients reject a hello
/// with any other `version`.
pub const OLDEST_COMPATIBLE: &str = "0.1.0";

/// The only `release` that clients of that version accept. The real version is in `daemonVersion`.
const FROZEN_RELEASE: &str = "0.2.0";

/// The first release's wording of [`AGENT_METHODS_ONLY`].
const FIRST_AGENT_METHODS_ONLY: &str = "this socket serves the methods of agents only";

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
    /// The daemon's version or protocol is incompatible.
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
        let mut params = json!(self);
        params["daemonVersion"] = params["version"].take();
        params["version"] = OLDEST_COMPATIBLE.into();
        params["release"] = FROZEN_RELEASE.into();
        crate::line::print(&json!({ "jsonrpc": "2.0", "method": "hello", "params": params }))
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
            let string_param = |member| value["params"].get(member)?.as_str();
            Some(match string_param("daemonVersion").or(string_param("release")) {
                Some(version) => Self { version: version.to_owned(), ..hello },
                None => hello,
            })
        };
        parse_hello().ok_or(Mismatch::NotAHello)
    }

    /// Whether the daemon is of an earlier version that this build works with, although it lacks some methods.
    #[must_use]
    pub fn is_older(&self) -> bool {
        self.protocol == PROTOCOL && version_numbers(&self.version) < version_numbers(release())
    }

    /// Whether the daemon is of a later version than this build.
    #[must_use]
    pub fn is_newer(&self) -> bool {
        version_numbers(&self.version) > version_numbers(release())
    }

    /// Returns a version mismatch if `error` means that an older daemon does not know `method`. On
    /// its agent socket, such a daemon reports an unknown method as forbidden instead.
    #[must_use]
    pub fn lacks(&self, method: Method, error: &RpcError) -> Option<Mismatch> {
        let is_for_person =
            [AGENT_METHODS_ONLY, FIRST_AGENT_METHODS_ONLY].contains(&error.message.as_str());
        let is_unknown = error.code == -32_601 || (method.is_agent() && is_for_person);
        (self.is_older() && is_unknown).then(|| Mismatch::Release { daemon: self.version.clone() })
    }

    /// Checks that this build is compatible with the daemon.
    ///
    /// Errors: [`Mismatch::Release`], unless the daemon has the same protocol.
    pub fn admit(self) -> Result<Self, Mismatch> {
        if self.protocol == PROTOCOL {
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
    use messaging_core::code::Code;

    use super::*;
    use crate::error::Refusal;

    #[test]
    fn a_hello_reads_back() {
        let hello = Hello::new(42, Some(Deployment::Jelly));
        let line = hello.line();
        assert_eq!(line.last(), Some(&b'\n'));
        assert_eq!(Hello::parse(&line).unwrap().admit(), Ok(hello));
    }

    #[test]
    fn hello_of_any_version_stays_compatible_with_released_clients() {
        for (version, is_older, is_newer) in
            [("0.2.1", true, false), (release(), false, false), ("0.100.0-rc.1", false, true)]
        {
            let line = Hello { version: version.into(), ..Hello::new(1, None) }.line();
            let params = &serde_json::from_slice::<Value>(&line).unwrap()["params"];
            assert_eq!([&params["version"], &params["release"]], ["0.1.0", "0.2.0"]);

            let read = Hello::parse(&line).unwrap().admit().unwrap();
            assert_eq!(
                (&*read.version, read.is_older(), read.is_newer()),
                (version, is_older, is_newer)
            );
        }
    }

    #[test]
    fn a_method_that_a_released_daemon_lacks_is_a_mismatch() {
        let line = br#"{"jsonrpc":"2.0","method":"hello","params":{"daemon":"messagingd","version":"0.1.0","release":"0.2.0","protocol":1,"pid":1}}"#;
        let old = Hello::parse(line).unwrap().admit().unwrap();
        assert_eq!(old.version, "0.2.0");
        let forbidden = Refusal::new(Code::Forbidden, "this socket serves only agent methods");
        for refusal in [Refusal::UnknownMethod, forbidden.clone()].map(RpcError::from) {
            assert!(old.lacks(Method::WorkerSpawn, &refusal).is_some());
            assert!(Hello::new(1, None).lacks(Method::WorkerSpawn, &refusal).is_none());
        }
        assert!(old.lacks(Method::TeamInvite, &forbidden.into()).is_none());
    }

    #[test]
    fn later_members_are_ignored_and_other_lines_refused() {
        let line = br#"{"jsonrpc":"2.0","method":"hello","params":{"daemon":"messagingd","version":"9","protocol":1,"pid":1,"later":[]},"x":1}"#;
        let hello = Hello::parse(line).unwrap();
        assert_eq!(hello.admit().unwrap().version, "9");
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
