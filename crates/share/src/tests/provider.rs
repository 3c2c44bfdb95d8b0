//! Tests that a provider is carried over whole, or refused by name.

use messaging_harness::provider::SettingsReader;
use messaging_harness::table::codex::provider::CodexSettings;

use super::{KEY, OwnerHome};
use crate::ShareHarness::{self, ClaudeCode, Codex};

const CODEX: &str = ".codex/config.toml";
const CLAUDE: &str = ".claude/settings.json";
const GATEWAY: &str =
    "model_provider = 'g'\n[model_providers.g]\nbase_url = 'https://gateway/v1'\n";

/// Returns a share's provider, or its refusal.
fn describe(owner: &OwnerHome, harness: ShareHarness, variables: &str) -> String {
    let variables: Vec<_> = variables.split(' ').filter_map(|pair| pair.split_once('=')).collect();
    let settings = owner.capture(harness, Some(KEY), &variables);
    settings.map_or_else(|error| error.to_string(), |settings| settings.describe_provider())
}

#[test]
fn the_region_is_found_as_aws_finds_it() {
    let owner = OwnerHome::new();
    owner.write(CODEX, "model_provider = 'amazon-bedrock-runtime'");
    owner.write(".aws/credentials", "[both]\nregion=eu-south-1");
    owner.write(
        ".aws/config",
        "\u{feff}[default]\r\nregion = eu-west-1 # near\r\ns3 =\r\n  region = no\r\n[profile work]\n  region=eu-north-1\n\
         [sso-session work]\nregion=no\n[profile both]\nregion=no\n[profile own]\nendpoint_url=https://other",
    );

    for harness in [ClaudeCode, Codex] {
        for (variables, expected) in [
            ("", "bedrock-runtime.eu-west-1.amazonaws.com, region eu-west-1"),
            ("AWS_PROFILE=work", "region eu-north-1"),
            ("AWS_PROFILE=both", "region eu-south-1"),
            ("AWS_REGION= AWS_DEFAULT_REGION=eu-west-3", "region eu-west-3"),
            ("AWS_PROFILE=own", "setting endpoint_url"),
            ("AWS_USE_FIPS_ENDPOINT=true", "setting AWS_USE_FIPS_ENDPOINT"),
            (&format!("AWS_CONFIG_FILE={}/aws", owner.root.display()), "in the repository"),
        ] {
            let text = describe(&owner, harness, &format!("CLAUDE_CODE_USE_BEDROCK=1 {variables}"));
            assert!(text.contains(expected), "{variables}: {text}");
        }
    }
}

#[test]
fn a_provider_variable_is_carried_over_or_named() {
    let owner = OwnerHome::new();
    for (variables, expected) in [
        (
            "CLAUDE_CODE_USE_ANTHROPIC_AWS=1 AWS_REGION=eu-west-1",
            "aws-external-anthropic.eu-west-1",
        ),
        (
            "CLAUDE_CODE_USE_FOUNDRY=true ANTHROPIC_FOUNDRY_RESOURCE=ours",
            "ours.services.ai.azure.com",
        ),
        ("CLAUDE_CODE_USE_BEDROCK=1 CLAUDE_CODE_USE_MANTLE=1", "amazonaws.com and bedrock-mantle"),
        ("CLAUDE_CODE_USE_BEDROCK=1 CLAUDE_CODE_USE_FOUNDRY=1", "with CLAUDE_CODE_USE_FOUNDRY"),
        ("CLAUDE_CODE_USE_ANTHROPIC_GOOGLE_CLOUD=1", "GOOGLE_CLOUD is set"),
        ("CLAUDE_CODE_USE_NEXT_CLOUD=1", "setting CLAUDE_CODE_USE_NEXT_CLOUD"),
        ("CLAUDE_CODE_USE_NEXT_CLOUD=0 CLAUDE_CODE_USE_POWERSHELL_TOOL=1", "api.anthropic.com"),
        ("ANTHROPIC_NEXT_HOST=PERSONAL", "setting ANTHROPIC_NEXT_HOST"),
        ("ANTHROPIC_ADMIN_KEY=PERSONAL ANTHROPIC_MODEL=opus", "api.anthropic.com, model opus"),
        ("ANTHROPIC_CUSTOM_HEADERS=X-Team:a\nX-Api-Key:PERSONAL", "X-Api-Key in ANTHROPIC_CUSTOM"),
        ("ANTHROPIC_BASE_URL=https://bob:PERSONAL@gateway", "ANTHROPIC_BASE_URL looks like"),
    ] {
        let text = describe(&owner, ClaudeCode, variables);
        assert!(text.contains(expected) && !text.contains("PERSONAL"), "{variables}: {text}");
    }
}

#[test]
fn a_provider_setting_is_carried_over_or_named() {
    let gateway = |line| format!("{GATEWAY}{line}");
    let moved = r#"{"env": {"ANTHROPIC_BASE_URL": "https://gateway"}}"#;
    for (file, content, expected) in [
        (".claude.json", moved, "gateway,"),
        ("shop/.claude/settings.local.json", moved, "api.anthropic.com,"),
        (CLAUDE, r#"{"forceLoginGatewayUrl": "x"}"#, "setting forceLoginGatewayUrl"),
        (CODEX, "profile = 'work'", "setting profile"),
        (CODEX, "model_provider = 'next'", "setting model_provider"),
        (CODEX, "model_provider = 'amazon-bedrock'", "AWS_REGION is not set"),
        (".codex/.env", "export OPENAI_BASE_URL='https://gateway'", "setting OPENAI_BASE_URL"),
        (CODEX, &gateway("gateway_oauth.client_id = 'a'"), "setting gateway_oauth"),
        (
            CODEX,
            &gateway("env_http_headers.api-key = 'MINE'"),
            "MINE (api-key in env_http_headers)",
        ),
        (CODEX, &gateway("env_http_headers.api-key = 'OURS'"), "gateway,"),
        (
            CODEX,
            &gateway("http_headers.X-Who = 'PERSONAL0123456789abcdef'"),
            "X-Who in http_headers",
        ),
        (CODEX, &gateway("query_params.key = 'PERSONAL'"), "key in query_params"),
        (CODEX, &gateway("query_params.api-version = '2025-04-01-preview'"), "gateway,"),
    ] {
        let owner = OwnerHome::new();
        owner.write(file, content);
        let harness = if file.contains("codex") { Codex } else { ClaudeCode };
        let text = describe(&owner, harness, &format!("MINE=PERSONAL OURS={KEY}"));
        assert!(text.contains(expected) && !text.contains("PERSONAL"), "{content}: {text}");
    }
}

#[test]
fn a_credential_is_found_in_any_part_of_a_header_or_address() {
    const ID: &str = "3f2b8c1e-7a4d-4e9b-a6c5-0d1f9e8b7a62";
    let owner = OwnerHome::new();
    for (value, is_refused) in [
        (r#"x-config: {"api_key":"mine","custom_host":"http://host"}"#, true),
        (r#"x-config: {"host":"http://host","who":"<id>"}"#, true),
        (r#"x-config: [{"api_key":"<key>"},{"api_key":"mine"}]"#, true),
        ("x-token: mine http://host", true),
        ("x-who: <id>", true),
        ("https://gateway/?api_key=mine", true),
        ("https://gateway/?who=<id>", true),
        (r#"x-config: {"api_key":"<key>","host":"http://host","max_tokens":99}"#, false),
        (r#"x-config: {"userId":"<id>"}"#, false),
        ("x-team-id: <id>", false),
        ("authorization: Bearer <key>", false),
        ("https://gateway/<id>/v1?api-version=2025-04-01", false),
    ] {
        let name = if value.starts_with("https") {
            "ANTHROPIC_BASE_URL"
        } else {
            "ANTHROPIC_CUSTOM_HEADERS"
        };
        let value = value.replace("<id>", ID).replace("<key>", KEY);
        let settings = owner.capture(ClaudeCode, Some(KEY), &[(name, &value)]);
        assert_eq!(settings.is_err(), is_refused, "{value}");
    }
}

#[test]
fn the_flags_of_a_codex_window_count_in_every_spelling() {
    let owner = OwnerHome::new();
    owner.write(".codex/work.config.toml", GATEWAY);
    let host = |line: &str| {
        let arguments: Vec<_> = line.split(' ').map(str::to_owned).collect();
        let reader = SettingsReader { is_agent_writable: &|_| false };
        CodexSettings::read(&owner.environment(), &arguments, reader)?
            .route()
            .map(|route| route.host)
    };

    for line in [
        "-p work",
        "-pwork",
        "exec --profile=work",
        "-c openai_base_url=https://gateway",
        "--config=openai_base_url='https://gateway'",
    ] {
        assert_eq!(host(line).unwrap(), "gateway", "{line}");
    }
    assert_eq!(host("-c model=other").unwrap(), "api.openai.com");
    assert!(host("--oss").is_err());
}
