//! Writes the settings and the model catalog that leave Codex no tool of its own.
//! Spec: §11 "Shares"

use std::process::Command;

use messaging_harness::table::codex::provider::is_bedrock;
use messaging_runtime::files::IoResultExt as _;
use serde_json::{Value, json};
use toml_edit::{Array, DocumentMut, Item, value};

use super::provider::set_dummy_keys;
use crate::ShareError;
use crate::process::HarnessLaunch;

const RESTRICTIONS: &str = include_str!("config.toml");

/// The `config.toml` of a run.
#[derive(Clone)]
pub(super) struct CodexConfig {
    pub(super) document: DocumentMut,
}

impl CodexConfig {
    pub(super) fn prepare(
        launch: &HarnessLaunch<'_>,
        server: &[String],
    ) -> Result<Self, ShareError> {
        // The provider's settings have no table header, so they can come first.
        let mut document: DocumentMut =
            format!("{}\n{RESTRICTIONS}", launch.settings.provider.config).parse().map_err(
                |_| ShareError::Invalid("The stored settings of the provider are damaged.".into()),
            )?;

        if let Some(model) = &launch.settings.model {
            document["model"] = value(model);
        }
        document["model_instructions_file"] =
            value(launch.write("instructions.md", &launch.instructions)?);
        document["model_catalog_json"] =
            value(launch.write("models.json", &build_catalog(launch, &document)?)?);
        document["mcp_servers"]["share"]["command"] = value(&server[0]);
        document["mcp_servers"]["share"]["args"] = value(Array::from_iter(&server[1..]));
        Ok(Self { document })
    }

    /// Writes the settings into a new `CODEX_HOME`, and returns the command that uses them.
    pub(super) fn build_command(
        &self,
        launch: &HarnessLaunch<'_>,
        folder: &str,
    ) -> Result<Command, ShareError> {
        let mut command = launch.command()?;
        command.env("CODEX_HOME", launch.create_folder(folder)?);
        command.args(["exec", "--json", "--ephemeral", "--skip-git-repo-check", "--strict-config"]);

        launch.write(&format!("{folder}/config.toml"), &self.document.to_string())?;
        Ok(command)
    }
}

/// Returns Codex's own catalog without `apply_patch` and JavaScript, which no setting removes.
fn build_catalog(launch: &HarnessLaunch<'_>, config: &DocumentMut) -> Result<String, ShareError> {
    let mut command = launch.command()?;
    command.env("CODEX_HOME", launch.create_folder("catalog")?).args(["debug", "models"]);
    // Bedrock has its own ids for the models, which `--bundled` does not list.
    if config.get("model_provider").and_then(Item::as_str).is_some_and(is_bedrock) {
        launch.write("catalog/config.toml", &launch.settings.provider.config)?;
        set_dummy_keys(&mut command, &launch.settings.provider);
    } else {
        command.arg("--bundled");
    }

    let output = command.output().with_path("run", &launch.settings.program)?;
    let mut catalog: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let models = catalog.get_mut("models").and_then(Value::as_array_mut).ok_or_else(|| {
        ShareError::Harness(format!(
            "it did not list its models. {}",
            String::from_utf8_lossy(&output.stderr)
        ))
    })?;

    for model in models.iter_mut().filter(|model| model.is_object()) {
        model["apply_patch_tool_type"] = Value::Null;
        model["experimental_supported_tools"] = json!([]);
        model["tool_mode"] = json!("direct");
        model["supports_search_tool"] = json!(false);
    }
    Ok(catalog.to_string())
}
