//! Classifies the account service's errors when minting a token.
//! Spec: §15.2 "Minting refusals"

/// The reason why the account service did not mint a token, which determines what to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MintRefusal {
    /// The service refused to bind the key. This is a bug in this program, so it raises an alarm
    /// and is never retried.
    KeyRefused,
    /// The account service offers no such resource.
    NoSuchResource,
    /// Access was denied. Not retried.
    AccessDenied,
    /// The requesting host is not enrolled with the account service.
    NotEnrolled,
    /// The request was malformed.
    MalformedAsk,
    /// Retry after a delay.
    Retry {
        /// The delay, in ms.
        after_ms: u64,
    },
}

/// The retry delay after an unrecognized error, in ms.
const RETRY_MS: u64 = 30_000;

/// Classifies a refusal by its `error` and optional `detail`.
#[must_use]
pub fn mint_refusal(error: &str, detail: Option<&str>) -> MintRefusal {
    match (error, detail) {
        ("invalid_target", Some("invalid_cnf_jwk")) => MintRefusal::KeyRefused,
        ("invalid_target", _) => MintRefusal::NoSuchResource,
        ("access_denied", _) => MintRefusal::AccessDenied,
        ("not_enrolled" | "invalid_client", _) => MintRefusal::NotEnrolled,
        ("invalid_request", _) => MintRefusal::MalformedAsk,
        _ => MintRefusal::Retry { after_ms: RETRY_MS },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mint_refusals_are_distinguished() {
        for (error, detail, expected) in [
            ("invalid_target", Some("invalid_cnf_jwk"), MintRefusal::KeyRefused),
            ("invalid_target", Some("other"), MintRefusal::NoSuchResource),
            ("invalid_target", None, MintRefusal::NoSuchResource),
            ("access_denied", None, MintRefusal::AccessDenied),
            ("not_enrolled", None, MintRefusal::NotEnrolled),
            ("invalid_client", None, MintRefusal::NotEnrolled),
            ("invalid_request", Some("invalid_cnf_jwk"), MintRefusal::MalformedAsk),
            ("temporarily_unavailable", None, MintRefusal::Retry { after_ms: 30_000 }),
            ("", None, MintRefusal::Retry { after_ms: 30_000 }),
        ] {
            assert_eq!(mint_refusal(error, detail), expected, "{error} {detail:?}");
        }
    }
}
