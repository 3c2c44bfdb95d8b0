//! Wake URLs: the account service's endpoint that accepts a host's wake tickets.
//! Spec: §7 "Wake tickets" (`WakeUrl`), §8.11 "Wake tickets"

use crate::ids::HostId;
use crate::url;

/// Returns the host id in a wake URL. `text` must be exactly `<origin of the
/// issuer>/hosts/<host>/wake`.
///
/// Returns `None` for anything else, including the same path on another service.
#[must_use]
pub fn woken_host(text: &str, issuer: &str) -> Option<HostId> {
    let path = text.strip_prefix(url::origin(issuer)?.as_str())?;
    HostId::parse(path.strip_prefix("/hosts/")?.strip_suffix("/wake")?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_woken_at_its_own_route_of_the_issuer_and_nowhere_else() {
        for (url, issuer) in [
            ("https://id.example/hosts/hst_1/wake", "https://id.example"),
            ("https://id.example/hosts/hst_1/wake", "https://ID.example:443/"),
            ("http://127.0.0.1:9/hosts/hst_1/wake", "http://127.0.0.1:9"),
        ] {
            assert_eq!(woken_host(url, issuer).unwrap().as_str(), "hst_1", "{url}");
        }
        for url in [
            "https://id.example.evil/hosts/hst_1/wake",
            "https://evil.example/hosts/hst_1/wake",
            "http://id.example/hosts/hst_1/wake",
            "https://id.example:8443/hosts/hst_1/wake",
            "https://user@id.example/hosts/hst_1/wake",
            "https://id.example/hosts/hst_1/wake?x=1",
            "https://id.example/hosts/hst_1/wake#x",
            "https://id.example/hosts/hst_1/../hst_2/wake",
            "https://id.example/hosts/acc_1/wake",
            "https://id.example/hosts//wake",
            "https://id.example/hst_1/wake",
            "https://id.example/hosts/wake",
            "",
        ] {
            assert_eq!(woken_host(url, "https://id.example"), None, "{url}");
        }
        assert_eq!(woken_host("/hosts/hst_1/wake", "no issuer"), None);
    }
}
