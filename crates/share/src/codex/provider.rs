//! Extracts the provider, sign-in and model from the owner's setup of Codex.
//! Spec: §11 "Shares"

use std::process::Command;

use messaging_harness::provider::{ProviderError, ProviderRoute, SettingsReader, aws};
use messaging_harness::table::codex::provider::{
    API_KEY, CodexSettings, DEFAULT_PROVIDER, is_bedrock,
};
use toml_edit::{DocumentMut, InlineTable, Item, Value, value};

use crate::ShareError;
use crate::credentials::RequestField;
use crate::environment::{NETWORK, Variables, select};
use crate::settings::ProviderSettings;

/// Holds the key of a provider that the owner has defined.
pub(super) const PROVIDER_KEY: &str = "SHARE_PROVIDER_KEY";
/// A provider's ways to sign in, besides `env_key`.
pub(super) const SIGN_IN_FIELDS: &[&str] =
    &["auth", "aws", "experimental_bearer_token", "requires_openai_auth"];
const BEDROCK_KEY: &str = "AWS_BEARER_TOKEN_BEDROCK";
const KEY_VARIABLES: [&str; 3] = [PROVIDER_KEY, BEDROCK_KEY, API_KEY];
const CARRIED_SETTINGS: &[&str] =
    &["chatgpt_base_url", "model_context_window", "openai_base_url", "service_tier"];

/// Returns the provider and the owner's model. A project's settings are never read.
pub(crate) fn capture(
    key: Option<&str>,
    has_model: bool,
    environment: &Variables,
    reader: SettingsReader<'_>,
) -> Result<(ProviderSettings, Option<String>), ShareError> {
    let owner = CodexSettings::read(environment, &[], reader)?;
    let model = owner.text("model").map(str::to_owned);
    let folder = messaging_harness::table::codex::provider::folder(environment)?;
    refuse_unsupported(&owner, key.is_some(), has_model || model.is_some())?;

    let id = owner.provider_id();
    // That sign-in has its own region, and wins over the variables.
    if key.is_none()
        && is_bedrock(id)
        && reader.read(&folder.join(super::SIGN_IN_FILE))?.contains("\"bedrock")
    {
        return Err(ProviderError::Unsupported("for Bedrock in Codex's auth.json".into()).into());
    }

    let mut provider = owner.definition();
    let variables = select_variables(id, &mut provider, key, &owner.variables)?;

    let needs_sign_in = id == DEFAULT_PROVIDER
        || provider.get("requires_openai_auth").and_then(Value::as_bool) == Some(true);
    let uses_file = needs_sign_in
        && select(&variables, &[API_KEY, PROVIDER_KEY, "CODEX_ACCESS_TOKEN"]).is_empty();
    if uses_file && !folder.join(super::SIGN_IN_FILE).exists() {
        return Err(ShareError::Invalid(format!(
            "Codex has no auth.json in {}, and a sign-in in the keyring cannot be used. \
             Run `codex login` with the setting cli_auth_credentials_store = \"file\", or set {API_KEY}.",
            folder.display()
        )));
    }

    let mut config = DocumentMut::new();
    config["model_provider"] = value(id);
    for name in CARRIED_SETTINGS {
        config[name] =
            owner.get(name).map_or(Item::None, |found| value(found.clone().decorated(" ", "")));
    }
    if !provider.is_empty() {
        provider.fmt();
        config["model_providers"][id] = value(provider);
    }

    let settings = ProviderSettings {
        variables,
        config: config.to_string(),
        sign_in_folder: uses_file.then_some(folder),
    };
    Ok((settings, model))
}

/// Fails at a setting that chooses the provider, account or model, and that a run would not get.
fn refuse_unsupported(
    owner: &CodexSettings,
    has_key: bool,
    has_model: bool,
) -> Result<(), ProviderError> {
    owner.route()?;

    let id = owner.provider_id();
    let provider = owner.definition();
    let is_federated =
        id == DEFAULT_PROVIDER && owner.variables.contains_key("OPENAI_FEDERATION_RULE_ID");
    let settings = [
        ("gateway_oauth", provider.contains_key("gateway_oauth")),
        ("credential_file", provider.contains_key("credential_file")),
        ("aws of a custom provider", provider.contains_key("aws") && !is_bedrock(id)),
        (
            "model_catalog_json without model",
            !has_model && owner.get("model_catalog_json").is_some(),
        ),
        (
            "model_catalog_url without model",
            !has_model && provider.contains_key("model_catalog_url"),
        ),
        ("OPENAI_FEDERATION_RULE_ID", !has_key && is_federated),
    ];
    match settings.into_iter().find(|(_, is_set)| *is_set) {
        Some((name, _)) => Err(ProviderError::Unsupported(name.to_owned())),
        None => Ok(()),
    }
}

fn parse_stored(provider: &ProviderSettings) -> CodexSettings {
    CodexSettings {
        layers: provider.config.parse().into_iter().collect(),
        variables: provider.variables.clone(),
    }
}

pub(crate) fn route(provider: &ProviderSettings) -> Result<ProviderRoute, ProviderError> {
    let mut route = parse_stored(provider).route()?;
    // The sign-in may be a subscription.
    if provider.sign_in_folder.is_some() && route.host == "api.openai.com" {
        route.host += " or chatgpt.com";
    }
    Ok(route)
}

pub(crate) fn stored_key(provider: &ProviderSettings) -> Option<&String> {
    KEY_VARIABLES.iter().find_map(|name| provider.variables.get(*name))
}

pub(crate) fn request_fields(provider: &ProviderSettings) -> Vec<RequestField> {
    let settings = parse_stored(provider);
    let definition = settings.definition();
    let entries = |table| {
        let entries = definition.get(table).and_then(Value::as_inline_table).into_iter().flatten();
        entries.filter_map(|(name, value)| Some((name, value.as_str()?)))
    };

    let mut fields = Vec::from_iter(settings.base_url().map(|url| ("base_url".to_owned(), url)));
    for table in ["http_headers", "query_params"] {
        fields.extend(
            entries(table).map(|(name, value)| (format!("{name} in {table}"), value.to_owned())),
        );
    }
    fields.extend(entries("env_http_headers").filter_map(|(header, variable)| {
        let value = select(&provider.variables, &[variable]).into_values().next()?;
        Some((format!("{variable} ({header} in env_http_headers)"), value))
    }));
    fields.into_iter().map(|(name, value)| RequestField { name, value }).collect()
}

/// Lets Codex start without a real key, and without looking for one.
pub(super) fn set_dummy_keys(command: &mut Command, provider: &ProviderSettings) {
    let region = route(provider).ok().and_then(|route| route.region);
    command
        .envs(KEY_VARIABLES.map(|name| (name, "probe")))
        .envs(region.map(|region| (aws::REGION, region)))
        .env("AWS_EC2_METADATA_DISABLED", "true");
}

/// Returns the variables that a provider needs, and points its definition at the key among them.
fn select_variables(
    id: &str,
    provider: &mut InlineTable,
    key: Option<&str>,
    environment: &Variables,
) -> Result<Variables, ShareError> {
    let headers = provider.get("env_http_headers").and_then(Value::as_inline_table);
    let mut patterns = [NETWORK, &["CODEX_OSS_*", "AWS_*_REGION"]].concat();
    patterns.extend(headers.into_iter().flatten().filter_map(|(_, variable)| variable.as_str()));
    if key.is_none() {
        patterns.extend([API_KEY, "CODEX_ACCESS_TOKEN", "OPENAI_ORGANIZATION", "OPENAI_PROJECT"]);
        patterns.extend(is_bedrock(id).then_some("AWS_*"));
    }
    let mut variables = select(environment, &patterns);
    if key.is_none() && is_bedrock(id) {
        variables.extend(
            aws::files(environment)?
                .map(|(name, file)| (name.to_owned(), file.display().to_string())),
        );
    }

    let key = match key {
        Some(key) => Some(key.to_owned()),
        None => owner_key(provider, environment)?,
    };
    let Some(key) = key else { return Ok(variables) };

    let is_built_in = id == DEFAULT_PROVIDER || provider.is_empty();
    provider.retain(|name, _| !SIGN_IN_FIELDS.contains(&name));
    let variable = if is_bedrock(id) {
        BEDROCK_KEY
    } else if is_built_in {
        API_KEY
    } else {
        provider.insert("env_key", PROVIDER_KEY.into());
        PROVIDER_KEY
    };
    variables.insert(variable.to_owned(), key);
    Ok(variables)
}

fn owner_key(
    provider: &InlineTable,
    environment: &Variables,
) -> Result<Option<String>, ShareError> {
    let field = |name| provider.get(name).and_then(Value::as_str);
    let Some(variable) = field("env_key") else {
        return Ok(field("experimental_bearer_token").map(str::to_owned));
    };

    // The name is not shown, because people mistakenly put the key itself there.
    environment.get(variable).cloned().map(Some).ok_or_else(|| {
        ShareError::Invalid(
            "The variable that env_key names in Codex's config.toml is not set.".into(),
        )
    })
}
