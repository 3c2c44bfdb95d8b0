//! What a refusal of the realm's client says to the person or agent that asked.
//! Spec: §8.2
//!
//! The client names what was wrong; who called has never heard of those names.

use messaging_core::code::{Code, Failure};
use messaging_directory_client::Refused;
use messaging_ipc::error::{KEYS_MISSING, NOT_BOUND, RELAY_DOWN, Refusal, UNBOUND};

use crate::membership::rotation::RESTORED;
use crate::realm::home::TWO_HISTORIES;

/// The refusal as a caller is told it.
pub(super) fn refusal(refused: Refused) -> Refusal {
    let Refused { failure, retry_after_ms } = refused;
    match (failure.code, failure.at, retry_after_ms) {
        (Code::RateLimited, _, Some(wait)) => Refusal::rate_limited(wait),
        (Code::InvalidRequest, at @ ("sas" | "token" | "reason"), _) => {
            Refusal::field(at, words(&failure))
        }
        _ => Refusal::new(failure.code, words(&failure)),
    }
}

/// Why somebody could not be read, as whoever asked about them is told it.
pub(super) fn unread(failure: &Failure) -> Refusal {
    Refusal::new(failure.code, words(failure))
}

/// What went wrong, in one line.
pub(super) fn words(failure: &Failure) -> &'static str {
    match (failure.code, failure.at) {
        (Code::Forbidden, "vouch") => NOT_VOUCHED,
        (Code::Forbidden, "too many wrong codes") => {
            "three wrong codes were given for this link; it is of no use here any more"
        }
        (Code::InvalidRequest, "sas") => "those are not the digits of this link",
        (Code::InvalidRequest, "token") => {
            "another device is removed with a fresh token for this one's key, and this one without"
        }
        (Code::InvalidRequest, "reason") => "it does not fit the device",
        (Code::InvalidState, "removed") | (Code::UnknownDevice, _) => UNBOUND,
        (Code::InvalidState, "restored") => RESTORED,
        (Code::InvalidState, "device") => "this device has an account, or had one",
        (Code::NoIdentity, "keys") => KEYS_MISSING,
        (Code::NoIdentity, _) => NOT_BOUND,
        (Code::NotFound, "device") => "this person has no such device now",
        (Code::DeviceLimit, _) => "this person has ten devices; remove one first",
        (Code::BindingInvalid, "token.cnf") => "the token is for another device's key",
        (Code::BindingInvalid, "token.sub") => "the token is another account's",
        (Code::BindingInvalid, "person") => "this account was erased and can never come back",
        (Code::BindingInvalid, "link.realm") => "the link is for another directory",
        (Code::BindingInvalid, "link.sig") => "the link was changed on its way",
        (Code::Expired, "link" | "link.ts") => "the link's ten minutes are over",
        (Code::DirectoryInconsistent, "alarm") => TWO_HISTORIES,
        (Code::DirectoryUnavailable, "relay") => RELAY_DOWN,
        (Code::DirectoryUnavailable, _) => "the key directory did not answer",
        (Code::LogConflict, _) => "this person's devices changed meanwhile; try again",
        _ => failure.words(),
    }
}

/// The refusal of what a device does not do that another one let in.
pub(crate) const NOT_VOUCHED: &str =
    "another device let this one in; only one that the account service vouches for may do this";

#[cfg(test)]
mod tests {
    use super::*;

    /// Whatever the client of the realm names as wrong, and a member that nobody has words for.
    const NAMED: [&str; 31] = [
        "",
        "alarm",
        "answer",
        "consistency",
        "device",
        "directory",
        "entry",
        "keys",
        "link",
        "link.realm",
        "link.sig",
        "link.ts",
        "person",
        "reason",
        "relay",
        "removed",
        "restored",
        "rotations",
        "sas",
        "size",
        "status",
        "sth",
        "token",
        "token.cnf",
        "token.sub",
        "too many wrong codes",
        "view",
        "view.sth",
        "view.sth.ts",
        "vouch",
        "whatever",
    ];

    #[test]
    fn every_refusal_says_what_happened() {
        for code in Code::ALL {
            for at in NAMED {
                let failure = Failure::new(*code, at);
                for refusal in [refusal(failure.into()), unread(&failure)] {
                    let Refusal::Call { message, .. } = refusal else { panic!("{code} {at}") };
                    assert!(message.split(' ').count() > 2, "{code} at {at:?}: {message:?}");
                }
            }
        }
    }

    #[test]
    fn who_waited_for_the_directory_is_told_that_it_did_not_answer() {
        let failure = Failure::new(Code::DirectoryUnavailable, "directory");
        let told = Refusal::new(failure.code, "the key directory did not answer");
        assert_eq!((unread(&failure), refusal(failure.into())), (told.clone(), told));
    }
}
