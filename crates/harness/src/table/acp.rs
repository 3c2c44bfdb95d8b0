//! Any agent of the Agent Client Protocol. Its keeper raises the events itself.
//! Spec: §11 "Workers"

use super::{Hooks, Row};

pub(super) const ROW: Row = Row {
    name: "acp",
    title: "An ACP agent",
    command: "",
    folder: |places| places.user.clone(),
    folder_variable: None,
    managed: None,
    versions: None,
    targets: |_, _| Vec::new(),
    project_settings: &[],
    variables: &[],
    hooks: Hooks::NONE,
    wake: None,
    worker: None,
};
