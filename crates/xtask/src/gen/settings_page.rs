//! `docs/reference/settings.md`: every key of `config.json`, from the daemon's table of settings.

use std::fmt::Write as _;

use messaging_daemon_engine::config::{AllowedSettingValues, SETTINGS};

use super::GeneratedFile;

const HEAD: &str = "\
<!-- Written by `cargo xtask gen` from `daemon-engine/config/settings`. -->

# Settings

These are the keys of `config.json` in the daemon's home. [Change one](../users/daemon.md#settings) with `messaging config set`.

| Key | Default | Values | Meaning |
|---|---|---|---|
";

pub(super) fn page() -> GeneratedFile {
    let mut text = HEAD.to_owned();
    for setting in SETTINGS {
        let default = match setting.default {
            "null" => "none".to_owned(),
            json => format!("`{}`", json.trim_matches('"')),
        };
        let values = match setting.values {
            AllowedSettingValues::Membership => "written when the device joins".to_owned(),
            values => values.describe(),
        };
        let _ = writeln!(text, "| `{}` | {default} | {values} |{} |", setting.key, setting.meaning);
    }
    GeneratedFile { path: "docs/reference/settings.md".to_owned(), text }
}
