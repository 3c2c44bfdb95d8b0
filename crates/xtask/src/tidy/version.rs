//! Checks that the version is not a released one, because running programs notice an upgrade only by the version.

const RELEASED: &[&str] = &["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"];

pub(super) fn check(version: &str, faults: &mut Vec<String>) {
    if RELEASED.contains(&version) {
        faults.push(format!("Cargo.toml: {version} is already released; raise the version"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_released_version_is_refused() {
        for (version, count) in [("0.1.0", 1), ("0.8.0", 1), ("0.8.1", 0), ("10.8.0", 0)] {
            let mut faults = Vec::new();
            check(version, &mut faults);
            assert_eq!(faults.len(), count, "{version}");
        }
    }
}
