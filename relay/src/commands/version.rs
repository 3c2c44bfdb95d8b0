//! `version`: prints the program, database schema and protocol versions.
//! Spec: §7

use clap::Args;
use messaging_relay_engine::TEAM_RELAY;
use serde_json::json;

use super::RelayCommandError;

/// The text that `--version` prints after the program's name.
pub(super) const LINE: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (store schema 1, protocol messaging/1)");

/// Print the version
#[derive(Debug, Args)]
pub(crate) struct RelayVersionArgs {
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl RelayVersionArgs {
    pub(super) fn run(self) -> Result<String, RelayCommandError> {
        Ok(if self.json {
            let answer = json!({
                "version": env!("CARGO_PKG_VERSION"), "protocol": "messaging/1",
                "store": {"generation": TEAM_RELAY.generation, "schema": TEAM_RELAY.schema, "minReader": TEAM_RELAY.min_reader},
            });
            format!("{answer}\n")
        } else {
            format!("messaging-relay {LINE}\n")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_json_version_output_agree() {
        let line = RelayVersionArgs { json: false }.run().unwrap();
        let object: serde_json::Value =
            serde_json::from_str(&RelayVersionArgs { json: true }.run().unwrap()).unwrap();
        let expected = format!(
            "messaging-relay {} (store schema {}, protocol {})\n",
            object["version"].as_str().unwrap(),
            object["store"]["schema"],
            object["protocol"].as_str().unwrap()
        );
        assert_eq!(line, expected);
    }
}
