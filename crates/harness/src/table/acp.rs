//! Any agent of the Agent Client Protocol. Its keeper raises the events itself.
//! Spec: §11 "Workers"

use super::{HarnessHookSpec, HarnessSpec};

pub(super) static ROW: HarnessSpec = HarnessSpec {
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
    hooks: HarnessHookSpec::NONE,
    wake: None,
    worker: None,
};
