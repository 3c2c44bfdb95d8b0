//! Zed.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use super::{HarnessHookSpec, HarnessSpec};
use crate::settings::{
    HarnessSettingsFile, McpServerEntryFormat, SettingsFileFormat, SetupScope, UserSettingsDirs,
};

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "zed",
    title: "Zed",
    command: "zed",
    folder: settings_folder,
    folder_variable: None,
    managed: None,
    versions: None,
    targets: settings_files,
    project_settings: &[],
    variables: &[],
    hooks: HarnessHookSpec::NONE,
    wake: None,
    worker: None,
};

fn settings_folder(places: &UserSettingsDirs) -> PathBuf {
    match &places.roaming {
        // On macOS Zed ignores XDG_CONFIG_HOME.
        _ if places.mac => places.user.join(".config/zed"),
        Some(roaming) => roaming.join("Zed"),
        None => places.config.join("zed"),
    }
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let file_format = SettingsFileFormat::Servers {
        under: "context_servers",
        shape: McpServerEntryFormat::Plain,
    };
    vec![scope.settings_file(
        settings_folder(places).join("settings.json"),
        ".zed/settings.json",
        file_format,
    )]
}
