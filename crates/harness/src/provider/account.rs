//! Hashes the credentials that a harness signs in with, to tell two accounts at one host apart.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;

use messaging_core::b64;
use serde_json::{Value, json};

use super::{SettingsReader, Variables, aws, value_of};
use crate::session_file::short_hash;
use crate::table::claude_code::provider::{self as claude_code, ClaudeSettings};
use crate::table::codex::provider::{self as codex, CodexSettings};

/// The length of an AWS key's id, and of the start that the keys of one account share.
const AWS_KEY_BYTES: usize = 20;
const AWS_ACCOUNT_BYTES: usize = 12;
const ACCOUNT_CLAIMS: [&str; 5] = ["iss", "sub", "aud", "tid", "org_id"];

/// Returns the fingerprint of Claude Code's credentials. A helper counts by its command.
pub(super) fn of_claude_code(settings: &ClaudeSettings) -> Option<String> {
    let variables = &settings.variables;
    let identify = |name| identify_variable(variables, name);
    let mut parts = vec![identify("ANTHROPIC_AUTH_TOKEN"), settings.get("apiKeyHelper")];

    match claude_code::clouds(variables).next() {
        None => parts.push(identify(claude_code::API_KEY)),
        Some(cloud) => parts.push(cloud.key.and_then(identify).or_else(|| {
            Some(if cloud.is_at_aws() {
                json!([identify_at_aws(variables), settings.get("awsCredentialExport")])
            } else {
                cloud.identity.iter().copied().map(identify).collect()
            })
        })),
    }
    if parts.iter().all(Option::is_none) {
        parts.push(identify("CLAUDE_CODE_OAUTH_TOKEN").or_else(|| settings.signed_in_account()));
    }
    short_hash(json!(parts).to_string())
}

/// Returns the fingerprint of Codex's credentials, extra headers and query parameters.
pub(super) fn of_codex(settings: &CodexSettings, reader: SettingsReader<'_>) -> Option<String> {
    let variables = &settings.variables;
    let definition = settings.definition();
    let text = |name| definition.get(name)?.as_str();
    let identify = |name| identify_variable(variables, name);

    let id = settings.provider_id();
    let needs_sign_in = id == codex::DEFAULT_PROVIDER
        || definition.get("requires_openai_auth").and_then(toml_edit::Value::as_bool) == Some(true);
    let mut key = text("env_key")
        .and_then(identify)
        .or_else(|| text("experimental_bearer_token").map(identify_token));
    if codex::is_bedrock(id) {
        key = key.or(identify("AWS_BEARER_TOKEN_BEDROCK")).or(Some(identify_at_aws(variables)));
    } else if needs_sign_in {
        key = key
            .or(identify(codex::API_KEY))
            .or(identify("CODEX_ACCESS_TOKEN"))
            .or_else(|| identify_codex_sign_in(settings, reader));
    }

    let mut fields = BTreeMap::new();
    for table in ["auth", "env_http_headers", "http_headers", "query_params"] {
        let entries = definition.get(table).and_then(toml_edit::Value::as_inline_table);
        for (name, value) in entries.into_iter().flatten() {
            let identity = match value.as_str() {
                Some(variable) if table == "env_http_headers" => identify(variable),
                Some(token) => Some(identify_token(token)),
                None => Some(value.to_string().trim().into()),
            };
            fields.insert(format!("{table}.{name}"), identity);
        }
    }

    let payer = needs_sign_in.then(|| ["OPENAI_ORGANIZATION", "OPENAI_PROJECT"].map(identify));
    short_hash(json!([key, fields, payer]).to_string())
}

fn identify_codex_sign_in(settings: &CodexSettings, reader: SettingsReader<'_>) -> Option<Value> {
    let file = codex::folder(&settings.variables).ok()?.join("auth.json");
    let sign_in: Value = serde_json::from_str(&reader.read(&file).ok()?).ok()?;
    let account = sign_in["tokens"]["account_id"].as_str();
    account.or(sign_in["OPENAI_API_KEY"].as_str()).map(identify_token)
}

fn identify_at_aws(variables: &Variables) -> Value {
    let is_session = value_of(variables, "AWS_SESSION_TOKEN").is_some();
    match value_of(variables, "AWS_ACCESS_KEY_ID") {
        Some(key) if is_session => aws_account(key).into(),
        Some(key) => key.into(),
        None => {
            let files = aws::files(variables).into_iter().flatten();
            let names: Vec<_> = files.map(|(_, file)| file.display().to_string()).collect();
            json!([names, value_of(variables, "AWS_ROLE_ARN")])
        }
    }
}

fn aws_account(key: &str) -> Option<&str> {
    key.get(..AWS_KEY_BYTES)?.get(..AWS_ACCOUNT_BYTES)
}

fn identify_variable(variables: &Variables, name: &str) -> Option<Value> {
    value_of(variables, name).map(identify_token)
}

/// Returns the part of a token that a renewal keeps. For an ordinary key, that is all of it.
fn identify_token(token: &str) -> Value {
    let jwt_subject = || {
        let payload = b64::decode(token.split('.').nth(1)?).ok()?;
        let claims: Value = serde_json::from_slice(&payload).ok()?;
        claims.get("sub").map(|_| json!(ACCOUNT_CLAIMS.map(|name| claims.get(name))))
    };
    // Bedrock's short-term key is a signed URL.
    let bedrock_account = || {
        let url = b64::decode_standard(token.strip_prefix("bedrock-api-key-")?).ok()?;
        aws_account(String::from_utf8(url).ok()?.split_once("X-Amz-Credential=")?.1)
            .map(Value::from)
    };
    jwt_subject().or_else(bedrock_account).unwrap_or_else(|| token.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::HOME;

    const BEDROCK: &str = "CLAUDE_CODE_USE_BEDROCK=1";

    /// Whether either harness's fingerprint depends on the `%` in the variables or in a file.
    fn differs(variables: &str, file: &str, content: &str) -> bool {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join(file);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();

        let [first, second] = ["A", "B"].map(|character| {
            std::fs::write(&file, content.replace('%', character)).unwrap();
            let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            let mut variables: Variables =
                pairs.map(|(name, value)| (name.into(), value.replace('%', character))).collect();
            variables.insert(HOME.into(), home.path().display().to_string());

            let reader = SettingsReader { is_agent_writable: &|_| false };
            let claude = ClaudeSettings::read(&variables, reader).unwrap();
            let codex = CodexSettings::read(&variables, &[], reader).unwrap();
            [of_claude_code(&claude), of_codex(&codex, reader)]
        });
        first != second
    }

    #[test]
    fn a_variable_counts_if_it_chooses_the_account() {
        let session = format!("{BEDROCK} AWS_SESSION_TOKEN=% AWS_ACCESS_KEY_ID=ASIA");
        for (variables, expected) in [
            ("ANTHROPIC_API_KEY=%", true),
            ("ANTHROPIC_AUTH_TOKEN=%", true),
            ("CLAUDE_CODE_OAUTH_TOKEN=%", true),
            ("CODEX_API_KEY=%", true),
            ("OPENAI_PROJECT=%", true),
            ("CLAUDE_CODE_USE_VERTEX=1 GOOGLE_APPLICATION_CREDENTIALS=%", true),
            (&format!("{BEDROCK} AWS_BEARER_TOKEN_BEDROCK=%"), true),
            (&format!("{BEDROCK} AWS_ACCESS_KEY_ID=%"), true),
            (&format!("{session}%%%%%%%%SAMESAME"), true),
            (&format!("{session}SAMESAME%%%%%%%%"), false),
            (&format!("{BEDROCK} ANTHROPIC_API_KEY=%"), false),
            ("ANTHROPIC_API_KEY=same AWS_ACCESS_KEY_ID=%", false),
        ] {
            assert_eq!(differs(variables, "unused", ""), expected, "{variables}");
        }
    }

    #[test]
    fn a_file_counts_if_it_chooses_the_account() {
        let gateway = |line| format!("model_provider = 'g'\n[model_providers.g]\n{line}");
        for (file, content, expected) in [
            (".claude/settings.json", r#"{"apiKeyHelper": "%"}"#, true),
            (".claude.json", r#"{"oauthAccount": {"organizationUuid": "%"}}"#, true),
            (".claude.json", r#"{"oauthAccount": {"displayName": "%"}}"#, false),
            (".codex/auth.json", r#"{"tokens": {"account_id": "%"}}"#, true),
            (".codex/auth.json", r#"{"tokens": {"account_id": "a", "access_token": "%"}}"#, false),
            (".codex/config.toml", &gateway("env_key = 'KEY'"), true),
            (".codex/config.toml", &gateway("env_key = 'SAME_%'"), false),
            (".codex/config.toml", &gateway("env_http_headers.api-key = 'KEY'"), true),
            (".codex/config.toml", &gateway("auth.args = ['%']"), true),
        ] {
            assert_eq!(differs("KEY=% SAME_A=k SAME_B=k", file, content), expected, "{content}");
        }
    }

    #[test]
    fn a_renewed_token_keeps_its_identity() {
        let jwt: fn(&str, u32) -> String = |account, time| {
            let claims = json!({"sub": account, "exp": time}).to_string();
            format!("e30.{}.{time}", b64::encode(claims.as_bytes()))
        };
        let bedrock: fn(&str, u32) -> String = |account, time| {
            let url = format!("host/?X-Amz-Credential=ASIA{account}{time:08}");
            format!("bedrock-api-key-{}", b64::encode_standard(url.as_bytes()))
        };
        for token in [jwt, bedrock] {
            let first = identify_token(&token("PERSONAL", 1));
            assert_eq!(first, identify_token(&token("PERSONAL", 2)));
            assert_ne!(first, identify_token(&token("BUSINESS", 1)));
        }
    }
}
