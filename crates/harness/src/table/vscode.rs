//! Visual Studio Code.
//! Spec: §11 "Clients"

use std::path::PathBuf;

use super::{Hooks, Row};
use crate::settings::{Form, Places, Scope, Shape, Target};

pub(super) const ROW: Row = Row {
    name: "vscode",
    title: "VS Code",
    command: "code",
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
    if places.mac {
        return places.user.join("Library/Application Support/Code/User");
    }
    places.roaming.as_ref().unwrap_or(&places.config).join("Code/User")
}

fn targets(places: &Places, scope: &Scope) -> Vec<Target> {
    let form = Form::Servers { under: "servers", shape: Shape::Typed };
    vec![scope.target(folder(places).join("mcp.json"), ".vscode/mcp.json", form)]
}
