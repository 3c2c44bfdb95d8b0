//! Zed.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use super::{Hooks, Row};
use crate::settings::{Form, Places, Scope, Shape, Target};

pub(super) const ROW: Row = Row {
    name: "zed",
    title: "Zed",
    command: "zed",
    folder,
    folder_variable: None,
    managed: None,
    versions: None,
    targets,
    project_settings: &[],
    variables: &[],
    hooks: Hooks::NONE,
    wake: None,
    worker: None,
};

fn folder(places: &Places) -> PathBuf {
    match &places.roaming {
        // On macOS Zed ignores XDG_CONFIG_HOME.
        _ if places.mac => places.user.join(".config/zed"),
        Some(roaming) => roaming.join("Zed"),
        None => places.config.join("zed"),
    }
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let form = Form::Servers { under: "context_servers", shape: Shape::Plain };
    vec![scope.target(folder(places).join("settings.json"), ".zed/settings.json", form)]
}
