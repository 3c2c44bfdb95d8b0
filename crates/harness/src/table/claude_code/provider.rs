//! Works out Claude Code's provider.
//! Spec: §11 "Shares"

use std::path::{Path, PathBuf};

use messaging_core::input;
use serde_json::Value;

use crate::provider::{
    HOME, ProviderError, ProviderRoute, SettingsReader, Variables, aws, flag_values, managed_file,
    refuse_variables, settings_path, value_of,
};
use crate::settings::UserSettingsDirs;
use crate::setup::{edit, with_drop_ins};
use crate::table::{Harness, is_api_key_declined};

/// The variable with extra headers, one a line.
pub const HEADERS: &str = "ANTHROPIC_CUSTOM_HEADERS";
/// The variable with a key for Anthropic's own API.
pub const API_KEY: &str = "ANTHROPIC_API_KEY";
const FOLDER: &str = "CLAUDE_CONFIG_DIR";

/// The variables of a cloud that serves Claude.
pub struct ClaudeCloud {
    /// The one that selects the cloud.
    pub switch: &'static str,
    /// The one for an API key, if the cloud accepts any.
    pub key: Option<&'static str>,
    /// Patterns for those of a person's own sign-in.
    pub sign_in: &'static [&'static str],
    /// Those that say who signs in without a key, except at AWS.
    pub(crate) identity: &'static [&'static str],
    base_url: &'static str,
    /// The usual host, with `{}` for the location.
    host: &'static str,
    location: CloudLocation,
    account: &'static [&'static str],
}

#[derive(PartialEq, Eq)]
enum CloudLocation {
    Aws,
    /// A region's variable, and its default.
    Region(&'static str, &'static str),
    /// The variable that names the customer's own resource.
    Resource(&'static str),
}

/// Claude Code's settings and variables.
pub struct ClaudeSettings {
    /// The user's settings folder.
    pub folder: PathBuf,
    /// The variables, after the files have added theirs.
    pub variables: Variables,
    /// The files' texts. A later one overrides an earlier one.
    layers: Vec<String>,
    /// The text of `.claude.json`.
    state: String,
}

impl ClaudeSettings {
    /// Reads the user's and the administrator's settings, without any project's.
    pub fn read(variables: &Variables, reader: SettingsReader<'_>) -> Result<Self, ProviderError> {
        Self::read_with(variables, Vec::new(), reader)
    }

    /// Also reads the settings of a window's project and flags. No run may use the result.
    pub(crate) fn of_window(
        variables: &Variables,
        project: &Path,
        arguments: &[String],
        reader: SettingsReader<'_>,
    ) -> Result<Self, ProviderError> {
        const LOCAL: &str = ".claude/settings.local.json";
        let root = project.ancestors().find(|folder| folder.join(".git").exists());
        let mut files = vec![project.join(".claude/settings.json"), project.join(LOCAL)];
        files.extend(root.filter(|root| *root != project).map(|root| root.join(LOCAL)));
        let (texts, names): (Vec<_>, Vec<_>) = flag_values(arguments, "--settings", "--settings")
            .partition(|value| value.trim_start().starts_with('{'));
        files.extend(names.iter().map(|name| project.join(name)));

        let mut layers = Vec::new();
        for file in files.into_iter().filter(|file| file.is_file()) {
            layers.push((reader.read(&file)?, file));
        }
        layers.extend(texts.into_iter().map(|text| (text.to_owned(), "--settings".into())));
        Self::read_with(variables, layers, reader)
    }

    fn read_with(
        variables: &Variables,
        window_layers: Vec<(String, PathBuf)>,
        reader: SettingsReader<'_>,
    ) -> Result<Self, ProviderError> {
        let folder = folder(variables)?;
        let own_files = [
            settings_path(variables, FOLDER, "")?.join(".claude.json"),
            folder.join("settings.json"),
        ];
        let managed_files = managed_file(Harness::ClaudeCode).map(|file| with_drop_ins(&file));
        let read = |file: PathBuf| reader.read(&file).map(|text| (text, file));
        let layers = own_files
            .into_iter()
            .map(read)
            .chain(window_layers.into_iter().map(Ok))
            .chain(managed_files.into_iter().flatten().map(read));

        let mut settings =
            Self { folder, variables: variables.clone(), layers: Vec::new(), state: String::new() };
        for layer in layers {
            let (text, file) = layer?;
            let added = edit::get(&text, &["env"]).map_err(|_| ProviderError::syntax(&file))?;
            for (name, value) in added.iter().filter_map(Value::as_object).flatten() {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                settings.variables.insert(name.clone(), value);
            }
            settings.layers.push(text);
        }

        // Of the settings in `.claude.json`, only the variables count.
        settings.state = settings.layers.remove(0);
        add_region(&mut settings.variables, reader)?;
        Ok(settings)
    }

    /// Removes a key that the owner has declined. Without a terminal, Claude Code would bill it.
    pub fn remove_declined_key(&mut self) {
        let places = UserSettingsDirs {
            user: self.variables.get(HOME).map(Into::into).unwrap_or_default(),
            moved: value_of(&self.variables, FOLDER)
                .map(|folder| (FOLDER, folder.into()))
                .into_iter()
                .collect(),
            ..UserSettingsDirs::default()
        };
        self.variables
            .retain(|name, value| name != API_KEY || !is_api_key_declined(&places, value.trim()));
    }

    /// Returns the ids of the account that `/login` chose.
    pub(crate) fn signed_in_account(&self) -> Option<Value> {
        let account = edit::get(&self.state, &["oauthAccount"]).ok()??;
        Some(serde_json::json!([account["accountUuid"], account["organizationUuid"]]))
    }

    /// Returns a top-level setting.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<Value> {
        let found = self.layers.iter().rev().find_map(|text| edit::get(text, &[name]).ok()?);
        found.filter(|value| !value.is_null())
    }
}

/// Lists the clouds that are switched on.
pub fn clouds(variables: &Variables) -> impl Iterator<Item = &'static ClaudeCloud> {
    CLOUDS
        .iter()
        .filter(|cloud| value_of(variables, cloud.switch).and_then(input::switch) == Some(true))
}

/// Returns where Claude Code sends its requests with these variables.
pub fn route(variables: &Variables) -> Result<ProviderRoute, ProviderError> {
    let unknown_switches = variables.keys().map(String::as_str).filter(|name| {
        name.strip_prefix("CLAUDE_CODE_USE_").is_some_and(|feature| !FEATURES.contains(&feature))
            && CLOUDS.iter().all(|cloud| cloud.switch != *name)
    });
    refuse_variables(variables, unknown_switches.chain(HIDDEN_HOSTS))?;

    let clouds: Vec<_> = clouds(variables).collect();
    let name = clouds.iter().map(|cloud| cloud.switch).collect::<Vec<_>>().join(" with ");
    // Only Bedrock's two endpoints work together, with the same key.
    if clouds.windows(2).any(|pair| pair[0].key.is_none() || pair[0].key != pair[1].key) {
        return Err(ProviderError::Unsupported(name));
    }

    let mut urls =
        clouds.iter().map(|cloud| cloud.url(variables)).collect::<Result<Vec<_>, _>>()?;
    if urls.is_empty() {
        urls.push(
            value_of(variables, "ANTHROPIC_BASE_URL")
                .unwrap_or("https://api.anthropic.com")
                .to_owned(),
        );
    }
    let region = clouds.first().and_then(|cloud| cloud.region(variables));
    let account_variables = clouds.iter().flat_map(|cloud| cloud.account).chain(&[HEADERS]);
    let account: Vec<_> = account_variables.map(|name| value_of(variables, name)).collect();
    Ok(ProviderRoute::new(&name, &urls, region, &account))
}

pub(crate) fn folder(variables: &Variables) -> Result<PathBuf, ProviderError> {
    settings_path(variables, FOLDER, ".claude")
}

/// Adds the region from AWS's files, if the provider is there.
pub(crate) fn add_region(
    variables: &mut Variables,
    reader: SettingsReader<'_>,
) -> Result<(), ProviderError> {
    let Some(cloud) = clouds(variables).find(|cloud| cloud.is_at_aws()) else {
        return Ok(());
    };
    let has_base_url = value_of(variables, cloud.base_url).is_some();
    aws::add_region(variables, has_base_url, reader)
}

impl ClaudeCloud {
    pub(crate) fn is_at_aws(&self) -> bool {
        self.location == CloudLocation::Aws
    }

    fn region<'a>(&self, variables: &'a Variables) -> Option<&'a str> {
        match self.location {
            CloudLocation::Aws => aws::region(variables).or(Some("us-east-1")),
            CloudLocation::Region(name, default) => value_of(variables, name).or(Some(default)),
            CloudLocation::Resource(_) => None,
        }
    }

    fn url(&self, variables: &Variables) -> Result<String, ProviderError> {
        if let Some(url) = value_of(variables, self.base_url) {
            return Ok(url.to_owned());
        }

        let location = match self.location {
            CloudLocation::Resource(name) => {
                value_of(variables, name).ok_or(ProviderError::Unset(name))?
            }
            _ => self.region(variables).unwrap_or_default(),
        };
        let host = match (self.switch, location) {
            ("CLAUDE_CODE_USE_VERTEX", "global") => "aiplatform.googleapis.com",
            ("CLAUDE_CODE_USE_VERTEX", "eu" | "us") => "aiplatform.{}.rep.googleapis.com",
            _ => self.host,
        };
        Ok(format!("https://{}", host.replace("{}", location)))
    }
}

/// The `CLAUDE_CODE_USE_` switches that select no provider.
const FEATURES: [&str; 4] = ["CCR_V2", "COWORK_PLUGINS", "NATIVE_FILE_SEARCH", "POWERSHELL_TOOL"];
/// The variables that lead to a host without naming it.
const HIDDEN_HOSTS: [&str; 3] =
    ["ANTHROPIC_CONFIG_DIR", "ANTHROPIC_PROFILE", "ANTHROPIC_UNIX_SOCKET"];

const AWS_SIGN_IN: &[&str] = &["AWS_*"];
const GOOGLE_IDENTITY: &[&str] = &["CLOUDSDK_CONFIG", "GOOGLE_APPLICATION_CREDENTIALS"];
const GOOGLE_SIGN_IN: &[&str] = &[
    "CLOUD_ML_REGION",
    "CLOUDSDK_*",
    "GCLOUD_PROJECT",
    "GOOGLE_*",
    "METADATA_SERVER_DETECTION",
    "VERTEX_*",
];

/// Every cloud that we know.
pub const CLOUDS: &[ClaudeCloud] = &[
    ClaudeCloud {
        switch: "CLAUDE_CODE_USE_BEDROCK",
        key: Some("AWS_BEARER_TOKEN_BEDROCK"),
        sign_in: AWS_SIGN_IN,
        identity: &[],
        base_url: "ANTHROPIC_BEDROCK_BASE_URL",
        host: "bedrock-runtime.{}.amazonaws.com",
        location: CloudLocation::Aws,
        account: &[aws::PROFILE, "ANTHROPIC_BEDROCK_REGION_PREFIX"],
    },
    ClaudeCloud {
        switch: "CLAUDE_CODE_USE_MANTLE",
        key: Some("AWS_BEARER_TOKEN_BEDROCK"),
        sign_in: AWS_SIGN_IN,
        identity: &[],
        base_url: "ANTHROPIC_BEDROCK_MANTLE_BASE_URL",
        host: "bedrock-mantle.{}.api.aws",
        location: CloudLocation::Aws,
        account: &[aws::PROFILE],
    },
    ClaudeCloud {
        switch: "CLAUDE_CODE_USE_ANTHROPIC_AWS",
        key: Some("ANTHROPIC_AWS_API_KEY"),
        sign_in: AWS_SIGN_IN,
        identity: &[],
        base_url: "ANTHROPIC_AWS_BASE_URL",
        host: "aws-external-anthropic.{}.api.aws",
        location: CloudLocation::Aws,
        account: &[aws::PROFILE, "ANTHROPIC_AWS_WORKSPACE_ID"],
    },
    ClaudeCloud {
        switch: "CLAUDE_CODE_USE_FOUNDRY",
        key: Some("ANTHROPIC_FOUNDRY_API_KEY"),
        sign_in: &["AZURE_*"],
        identity: &[
            "ANTHROPIC_FOUNDRY_AUTH_TOKEN",
            "AZURE_CLIENT_ID",
            "AZURE_CONFIG_DIR",
            "AZURE_TENANT_ID",
        ],
        base_url: "ANTHROPIC_FOUNDRY_BASE_URL",
        host: "{}.services.ai.azure.com",
        location: CloudLocation::Resource("ANTHROPIC_FOUNDRY_RESOURCE"),
        account: &[],
    },
    ClaudeCloud {
        switch: "CLAUDE_CODE_USE_VERTEX",
        key: None,
        sign_in: GOOGLE_SIGN_IN,
        identity: GOOGLE_IDENTITY,
        base_url: "ANTHROPIC_VERTEX_BASE_URL",
        host: "{}-aiplatform.googleapis.com",
        location: CloudLocation::Region("CLOUD_ML_REGION", "us-east5"),
        account: &["ANTHROPIC_VERTEX_PROJECT_ID", "GOOGLE_CLOUD_PROJECT"],
    },
    ClaudeCloud {
        switch: "CLAUDE_CODE_USE_ANTHROPIC_GOOGLE_CLOUD",
        key: None,
        sign_in: GOOGLE_SIGN_IN,
        identity: GOOGLE_IDENTITY,
        base_url: "ANTHROPIC_GOOGLE_CLOUD_BASE_URL",
        host: "claude.googleapis.com",
        location: CloudLocation::Region("ANTHROPIC_GOOGLE_CLOUD_LOCATION", "global"),
        account: &["ANTHROPIC_GOOGLE_CLOUD_PROJECT", "ANTHROPIC_GOOGLE_CLOUD_WORKSPACE_ID"],
    },
];
