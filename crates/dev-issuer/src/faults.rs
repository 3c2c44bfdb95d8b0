//! Fault injection.

/// The faults to inject. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IssuerFaultPlan {
    /// Every document and route returns 503, except the pages that turn the fault off.
    pub down: bool,
    /// The delay of every response, in ms.
    pub slow_ms: u64,
    /// The key that signs tokens.
    pub signs_with: TokenSigningKeyChoice,
    /// The clock offset in seconds: ahead if positive, behind if negative.
    pub clock_ahead_s: i64,
    /// A fixed HTTP status for every wake request, which skips validation.
    pub wake_status: Option<u16>,
}

/// The key that signs tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TokenSigningKeyChoice {
    /// The published key.
    #[default]
    Current,
    /// An unpublished key, with the published key's id.
    Unknown,
    /// A revoked key. If there is none, the published key is revoked first.
    Revoked,
}

impl TokenSigningKeyChoice {
    pub(crate) const ALL: [Self; 3] = [Self::Current, Self::Unknown, Self::Revoked];

    /// Returns the value used in HTML forms.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Unknown => "unknown",
            Self::Revoked => "revoked",
        }
    }
}
