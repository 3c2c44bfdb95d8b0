//! Works out Codex's provider. Codex itself ignores a provider in a project's settings.
//! Spec: §11 "Shares"

use std::path::{Path, PathBuf};

use messaging_core::input;
use toml_edit::{DocumentMut, InlineTable, Value};

use crate::provider::{
    ProviderError, ProviderRoute, SettingsReader, Variables, aws, flag_values, managed_file,
    refuse_variables, settings_path, value_of,
};
use crate::table::Harness;

/// The provider of settings that name none.
pub const DEFAULT_PROVIDER: &str = "openai";
/// The variable with a key for the default provider.
pub const API_KEY: &str = "CODEX_API_KEY";
const BEDROCK: &str = "amazon-bedrock";
const BEDROCK_RUNTIME: &str = "amazon-bedrock-runtime";

/// Codex's settings and variables.
pub struct CodexSettings {
    /// The files and flags. A later one overrides an earlier one.
    pub layers: Vec<DocumentMut>,
    /// The variables, with those of Codex's `.env`.
    pub variables: Variables,
}

impl CodexSettings {
    /// Reads the settings that Codex would find with these variables and arguments.
    pub fn read(
        variables: &Variables,
        arguments: &[String],
        reader: SettingsReader<'_>,
    ) -> Result<Self, ProviderError> {
        if arguments.iter().any(|argument| argument == "--oss") {
            return Err(ProviderError::Unsupported("--oss".into()));
        }
        let folder = folder(variables)?;
        let parse =
            |file: PathBuf| reader.read(&file)?.parse().map_err(|_| ProviderError::syntax(&file));
        let system_file = |name| managed_file(Harness::Codex).map(|file| file.with_file_name(name));

        let profiles = flag_values(arguments, "-p", "--profile")
            .map(|name| folder.join(format!("{name}.config.toml")));
        let files = system_file("config.toml")
            .into_iter()
            .chain([folder.join("config.toml")])
            .chain(profiles);
        let flags = flag_values(arguments, "-c", "--config").filter_map(parse_override).map(Ok);
        let managed =
            ["managed_config.toml", "requirements.toml"].into_iter().filter_map(system_file);
        let layers =
            files.map(parse).chain(flags).chain(managed.map(parse)).collect::<Result<_, _>>()?;

        let mut settings = Self { layers, variables: variables.clone() };
        settings.add_variables(&folder, reader)?;
        Ok(settings)
    }

    /// Adds the variables of `.env`, and Bedrock's profile and region.
    fn add_variables(
        &mut self,
        folder: &Path,
        reader: SettingsReader<'_>,
    ) -> Result<(), ProviderError> {
        for (name, value) in
            reader.read(&folder.join(".env"))?.lines().filter_map(|line| line.split_once('='))
        {
            let name = name.trim().trim_start_matches("export ");
            let value = input::value(value.split(" #").next().unwrap_or_default());
            if !name.starts_with("CODEX_") {
                self.variables.insert(name.to_owned(), value.to_owned());
            }
        }
        if !is_bedrock(self.provider_id()) {
            return Ok(());
        }

        for (field, name) in [("profile", aws::PROFILE), ("region", aws::REGION)] {
            let value = self.aws_field(field).map(str::to_owned);
            self.variables.extend(value.map(|value| (name.to_owned(), value)));
        }
        let has_base_url = self.base_url().is_some();
        aws::add_region(&mut self.variables, has_base_url, reader)
    }

    /// Returns a top-level setting.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.layers.iter().rev().find_map(|layer| layer.get(name)?.as_value())
    }

    /// Returns a top-level setting that is a string.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str()
    }

    /// Returns the chosen provider's key in `model_providers`.
    #[must_use]
    pub fn provider_id(&self) -> &str {
        self.text("model_provider").unwrap_or(DEFAULT_PROVIDER)
    }

    /// Returns the chosen provider's table.
    #[must_use]
    pub fn definition(&self) -> InlineTable {
        let tables = self.layers.iter().filter_map(|layer| {
            layer.get("model_providers")?.get(self.provider_id())?.as_table_like()
        });
        tables
            .flat_map(|table| table.iter())
            .filter_map(|(name, item)| Some((name, item.clone().into_value().ok()?)))
            .collect()
    }

    /// Returns the provider's address, if the settings name one.
    #[must_use]
    pub fn base_url(&self) -> Option<String> {
        match self.provider_id() {
            DEFAULT_PROVIDER => self.text("openai_base_url").map(str::to_owned),
            "ollama" | "lmstudio" => {
                value_of(&self.variables, "CODEX_OSS_BASE_URL").map(str::to_owned)
            }
            _ => self.definition().get("base_url")?.as_str().map(str::to_owned),
        }
    }

    /// Returns where Codex sends its requests.
    pub fn route(&self) -> Result<ProviderRoute, ProviderError> {
        if self.get("profile").is_some() {
            return Err(ProviderError::Unsupported("profile".into()));
        }

        let id = self.provider_id();
        let mut account = vec![self.text("chatgpt_base_url")];
        let mut region = None;
        if is_bedrock(id) {
            account.push(value_of(&self.variables, aws::PROFILE));
            region = self.aws_field("region").or(aws::region(&self.variables));
        }

        let url = self.base_url().map_or_else(|| self.usual_url(region), Ok)?;
        Ok(ProviderRoute::new(id, &[url], region, &account))
    }

    fn usual_url(&self, region: Option<&str>) -> Result<String, ProviderError> {
        let region = region.ok_or(ProviderError::Unset(aws::REGION));
        let port = value_of(&self.variables, "CODEX_OSS_PORT");
        Ok(match self.provider_id() {
            BEDROCK => format!("https://bedrock-mantle.{}.api.aws", region?),
            BEDROCK_RUNTIME => format!("https://bedrock-runtime.{}.amazonaws.com", region?),
            "ollama" => format!("http://localhost:{}", port.unwrap_or("11434")),
            "lmstudio" => format!("http://localhost:{}", port.unwrap_or("1234")),
            id if id == DEFAULT_PROVIDER || self.definition().contains_key("name") => {
                refuse_variables(&self.variables, ["OPENAI_BASE_URL"])?;
                "https://api.openai.com/v1".to_owned()
            }
            id => return Err(ProviderError::Unsupported(format!("model_provider = {id:?}"))),
        })
    }

    fn aws_field(&self, name: &str) -> Option<&str> {
        self.layers.iter().rev().find_map(|layer| {
            layer.get("model_providers")?.get(self.provider_id())?.get("aws")?.get(name)?.as_str()
        })
    }
}

/// Whether a provider is one of the two that Codex has for Amazon Bedrock.
#[must_use]
pub fn is_bedrock(id: &str) -> bool {
    [BEDROCK, BEDROCK_RUNTIME].contains(&id)
}

/// Returns the user's settings folder.
pub fn folder(variables: &Variables) -> Result<PathBuf, ProviderError> {
    settings_path(variables, "CODEX_HOME", ".codex")
}

/// Parses `key=value`. As in Codex, a value that is not TOML is a string.
fn parse_override(text: &str) -> Option<DocumentMut> {
    let (key, value) = text.split_once('=')?;
    text.parse().or_else(|_| format!("{key}={}", Value::from(value.trim())).parse()).ok()
}
