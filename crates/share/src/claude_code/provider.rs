//! Extracts the provider, sign-in and model from the owner's setup of Claude Code.
//! Spec: §11 "Shares"

use messaging_harness::provider::{ProviderError, SettingsReader};
use messaging_harness::table::claude_code::provider::{
    self as claude_code, API_KEY, CLOUDS, ClaudeCloud, ClaudeSettings, HEADERS,
};
use serde_json::json;

use crate::ShareError;
use crate::credentials::{RequestField, is_secret_name};
use crate::environment::{NETWORK, Variables, matches, select};
use crate::settings::ProviderSettings;

const FOLDER: &str = "CLAUDE_CONFIG_DIR";
const AUTH_TOKEN: &str = "ANTHROPIC_AUTH_TOKEN";

/// The variables that choose a provider and its models.
const PROVIDER: &[&str] = &[
    "ANTHROPIC_*_URL",
    "ANTHROPIC_*_MODEL",
    "ANTHROPIC_*_REGION",
    "ANTHROPIC_AWS_WORKSPACE_ID",
    "ANTHROPIC_BEDROCK_REGION_PREFIX",
    "ANTHROPIC_BEDROCK_SERVICE_TIER",
    "ANTHROPIC_BETAS",
    "ANTHROPIC_CUSTOM_MODEL_*",
    "ANTHROPIC_DEFAULT_*",
    "ANTHROPIC_FOUNDRY_RESOURCE",
    "ANTHROPIC_GOOGLE_CLOUD_LOCATION",
    "ANTHROPIC_GOOGLE_CLOUD_PROJECT",
    "ANTHROPIC_GOOGLE_CLOUD_WORKSPACE_ID",
    "ANTHROPIC_VERTEX_PROJECT_ID",
    "ANTHROPIC_WORKSPACE_ID",
    "AWS_*_REGION",
    "CLAUDE_CODE_*_FALLBACK",
    "CLAUDE_CODE_*_PROXY",
    "CLAUDE_CODE_CERT_STORE",
    "CLAUDE_CODE_CLIENT_*",
    "CLAUDE_CODE_DISABLE_EXPERIMENTAL_BETAS",
    "CLAUDE_CODE_MAX_*_TOKENS",
    "CLAUDE_CODE_SKIP_*_AUTH",
    "DISABLE_PROMPT_CACHING*",
    HEADERS,
];
/// The variables that are refused unless another list has them. An extra body could add tools.
const PROVIDER_FAMILIES: &[&str] =
    &["ANTHROPIC_*", "CLAUDE_CODE_EXTRA_BODY", "CLAUDE_CODE_PROVIDER_*"];
/// The variables of those families that do not choose a provider, besides keys and tokens.
const NOT_PROVIDER: &[&str] = &[
    "ANTHROPIC_FEDERATION_RULE_ID",
    "ANTHROPIC_LOG",
    "ANTHROPIC_ORGANIZATION_ID",
    "ANTHROPIC_SCOPE",
    "ANTHROPIC_SERVICE_ACCOUNT_ID",
];
const MODEL_SETTINGS: &[&str] = &["availableModels", "fallbackModel", "modelOverrides"];
const REFUSED_SETTINGS: &[&str] = &["forceLoginGatewayUrl", "proxyAuthHelper"];
const SIGN_IN_VARIABLES: &[&str] = &["ANTHROPIC_*", "CLAUDE_CODE_OAUTH_TOKEN", FOLDER];
const SIGN_IN_SETTINGS: &[&str] =
    &["apiKeyHelper", "awsAuthRefresh", "awsCredentialExport", "gcpAuthRefresh"];

/// Returns the provider and the owner's model. A project's settings are never read.
pub(crate) fn capture(
    key: Option<&str>,
    environment: &Variables,
    reader: SettingsReader<'_>,
) -> Result<(ProviderSettings, Option<String>), ShareError> {
    let mut owner = ClaudeSettings::read(environment, reader)?;
    owner.remove_declined_key();
    refuse_unsupported(&owner, key)?;

    let environment = &owner.variables;
    let cloud = claude_code::clouds(environment).next();
    let mut variables = select(environment, &[NETWORK, PROVIDER].concat());
    variables.extend(
        claude_code::clouds(environment).map(|cloud| (cloud.switch.to_owned(), "1".to_owned())),
    );

    let mut carried = MODEL_SETTINGS.to_vec();
    if let Some(key) = key {
        variables.insert(key_variable(key, cloud, environment)?.to_owned(), key.to_owned());
    } else {
        variables.extend(sign_in_variables(cloud, environment));
        carried.extend(SIGN_IN_SETTINGS);
    }

    let mut config = json!({"disableAllHooks": true});
    for name in carried {
        if let Some(value) = owner.get(name) {
            config[name] = value;
        }
    }

    let model = variables
        .remove("ANTHROPIC_MODEL")
        .or_else(|| Some(owner.get("model")?.as_str()?.to_owned()));
    let sign_in_folder = key.is_none().then_some(owner.folder);
    Ok((ProviderSettings { variables, config: config.to_string(), sign_in_folder }, model))
}

/// Fails at a setting that may choose the provider, and that a run would not get.
fn refuse_unsupported(owner: &ClaudeSettings, key: Option<&str>) -> Result<(), ProviderError> {
    claude_code::route(&owner.variables)?;

    let mut unknown = select(&owner.variables, PROVIDER_FAMILIES);
    unknown.retain(|name, value| {
        let is_credential = is_secret_name(name) || Some(value.trim()) == key;
        !is_credential && !matches(name, PROVIDER) && !matches(name, NOT_PROVIDER)
    });
    let setting = REFUSED_SETTINGS.iter().copied().find(|name| owner.get(name).is_some());
    match unknown.keys().next().map(String::as_str).or(setting) {
        Some(name) => Err(ProviderError::Unsupported(name.to_owned())),
        None => Ok(()),
    }
}

pub(crate) fn stored_key(provider: &ProviderSettings) -> Option<&String> {
    let mut names = CLOUDS.iter().filter_map(|cloud| cloud.key).chain([API_KEY, AUTH_TOKEN]);
    names.find_map(|name| provider.variables.get(name))
}

pub(crate) fn request_fields(provider: &ProviderSettings) -> Vec<RequestField> {
    let lines = provider.variables.get(HEADERS).into_iter().flat_map(|headers| headers.lines());
    let headers = lines
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (format!("{} in {HEADERS}", name.trim()), value.trim().to_owned()));
    let addresses = select(&provider.variables, &["ANTHROPIC_*_URL"]);
    headers.chain(addresses).map(|(name, value)| RequestField { name, value }).collect()
}

/// Returns the variable in which the owner's provider expects a key.
fn key_variable(
    key: &str,
    cloud: Option<&ClaudeCloud>,
    environment: &Variables,
) -> Result<&'static str, ShareError> {
    if key.starts_with("sk-ant-oat") {
        return Err(ShareError::Invalid(
            "The key is a subscription's token. A share needs an API key.".into(),
        ));
    }

    let is_gateway = select(environment, &["ANTHROPIC_BASE_URL", AUTH_TOKEN]).len() == 2;
    match cloud {
        Some(cloud) => cloud.key.ok_or_else(|| {
            ShareError::Invalid(format!(
                "{} is set, and that provider accepts no API key.",
                cloud.switch
            ))
        }),
        None if is_gateway => Ok(AUTH_TOKEN),
        None => Ok(API_KEY),
    }
}

fn sign_in_variables(cloud: Option<&ClaudeCloud>, environment: &Variables) -> Variables {
    let cloud_patterns = cloud.map(|cloud| cloud.sign_in).unwrap_or_default();
    select(environment, &[SIGN_IN_VARIABLES, cloud_patterns].concat())
}
