//! The features of a presence by which a device says that it hosts its team's relay.
//! Spec: §6.5, §4 "Sequencing and forks"

use messaging_core::time::Ms;

/// The device hosts the relay.
pub const HOST: &str = "host";

/// Starts the feature of a host that waits for the members. The rest is the time since which its relay may lack entries, in ms.
pub const WAITS_SINCE: &str = "host-waits-since-";

/// The device was restored without its newest key, and rejects mail until the relay accepts a new one.
pub const NEEDS_NEW_KEY: &str = "needs-new-key";

/// After this long without a presence, a host counts as having been away.
pub const ABSENCE_MS: u64 = 300_000;

/// Returns the time in a [`WAITS_SINCE`] feature, if there is one.
pub fn waits_since<'a>(features: impl IntoIterator<Item = &'a str>) -> Option<Ms> {
    features.into_iter().find_map(|feature| feature.strip_prefix(WAITS_SINCE)?.parse().ok().map(Ms))
}
