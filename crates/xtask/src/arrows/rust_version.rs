//! Checks that no locked dependency declares a newer Rust version than the one that we promise.
//!
//! Some dependencies declare none, so only `.ci/run oldest` proves the promise.

use serde_json::Value;

use crate::tree;

/// Returns a fault for each such dependency, on any system.
pub(super) fn check() -> Result<Vec<String>, Vec<String>> {
    let output = tree::run_cargo(&["metadata", "--format-version", "1", "--locked"])?;
    let metadata: Value =
        serde_json::from_str(&output).map_err(|error| vec![format!("cargo metadata: {error}")])?;
    Ok(find_too_new(&metadata, env!("CARGO_PKG_RUST_VERSION")))
}

fn find_too_new(metadata: &Value, promised: &str) -> Vec<String> {
    let mut faults = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let name = package["name"].as_str().unwrap_or_default();
        if let Some(needed) = package["rust_version"].as_str()
            && parse_version(needed) > parse_version(promised)
        {
            faults.push(format!("{name} needs Rust {needed}, but Cargo.toml promises {promised}"));
        }
    }
    faults
}

/// Returns the three numbers of a version, of which a missing one is 0.
fn parse_version(version: &str) -> [u32; 3] {
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().unwrap_or(0));
    std::array::from_fn(|_| numbers.next().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependency_that_needs_a_newer_rust_is_named() {
        let metadata = serde_json::json!({"packages": [
            {"name": "same", "rust_version": "1.91.0"},
            {"name": "silent", "rust_version": null},
            {"name": "new", "rust_version": "1.100"},
        ]});
        assert_eq!(
            find_too_new(&metadata, "1.91"),
            ["new needs Rust 1.100, but Cargo.toml promises 1.91"]
        );
    }
}
