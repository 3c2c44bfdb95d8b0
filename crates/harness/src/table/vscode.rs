//! Visual Studio Code.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use super::{HarnessHookSpec, HarnessSpec};
use crate::settings::{
    HarnessSettingsFile, McpServerEntryFormat, SettingsFileFormat, SetupScope, UserSettingsDirs,
};

pub(super) static ROW: HarnessSpec = HarnessSpec {
    name: "vscode",
    title: "VS Code",
    command: "code",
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
    if places.mac {
        return places.user.join("Library/Application Support/Code/User");
    }
    places.roaming.as_ref().unwrap_or(&places.config).join("Code/User")
}

fn settings_files(places: &UserSettingsDirs, scope: &SetupScope) -> Vec<HarnessSettingsFile> {
    let file_format =
        SettingsFileFormat::Servers { under: "servers", shape: McpServerEntryFormat::Typed };
    vec![scope.settings_file(
        settings_folder(places).join("mcp.json"),
        ".vscode/mcp.json",
        file_format,
    )]
}
