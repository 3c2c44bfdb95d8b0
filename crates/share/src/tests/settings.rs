//! Tests what is taken from the owner's variables and settings.

use super::{KEY, OwnerHome};
use crate::ShareHarness::{self, ClaudeCode, Codex};

#[test]
fn harness_names_are_those_of_spawn() {
    assert_eq!("Claude".parse(), Ok(ClaudeCode));
    assert_eq!(serde_json::json!(ClaudeCode), ClaudeCode.name());
    assert!(
        "gemini".parse::<ShareHarness>().unwrap_err().to_string().contains("claude-code and codex")
    );
}

#[test]
fn a_key_replaces_the_sign_in_and_other_settings_are_left_out() {
    let owner = OwnerHome::new();
    owner.write(
        ".claude/settings.json",
        r#"{"model": "mine", "apiKeyHelper": "echo PERSONAL", "hooks": "OTHER",
            "env": {"ANTHROPIC_BASE_URL": "gateway", "NODE_OPTIONS": "OTHER"}}"#,
    );
    owner.write(
        ".codex/config.toml",
        "model = 'mine'\nmodel_provider = 'a.b'\nnotify = ['OTHER']\n[model_providers.'a.b']\n# OTHER\n\
         base_url = 'gateway' # OTHER\n[model_providers.'a.b'.auth]\ncommand = 'PERSONAL'\n[model_providers.OTHER]",
    );
    let certificate = format!("{}/OTHER.pem", owner.root.display());
    let variables = [
        ("https_proxy", "proxy"),
        ("SSL_CERT_FILE", &certificate),
        ("AWS_SECRET_ACCESS_KEY", "OTHER"),
    ];

    for (harness, key) in
        [(ClaudeCode, Some(KEY)), (ClaudeCode, None), (Codex, Some(KEY)), (Codex, None)]
    {
        let settings = owner.capture(harness, key, &variables).unwrap();
        let json = serde_json::to_string(&settings).unwrap();

        assert_eq!(settings, serde_json::from_str(&json).unwrap());
        assert_eq!(settings.model.as_deref(), Some("mine"));
        assert_eq!(json.contains("PERSONAL"), key.is_none(), "{json}");
        assert!(
            json.contains("gateway") && json.contains("https_proxy") && !json.contains("OTHER"),
            "{json}"
        );
        assert_eq!(json.contains(KEY), key.is_some());
        assert!(!format!("{settings:?} {}", settings.provider.config).contains(KEY));
    }
}

#[test]
fn a_key_goes_where_the_provider_expects_it() {
    let owner = OwnerHome::new();
    let cases: [(_, &[_], _); 4] = [
        (Codex, &[], "CODEX_API_KEY"),
        (ClaudeCode, &[("CLAUDE_CODE_USE_BEDROCK", "0")], "ANTHROPIC_API_KEY"),
        (ClaudeCode, &[("CLAUDE_CODE_USE_BEDROCK", "1")], "AWS_BEARER_TOKEN_BEDROCK"),
        (
            ClaudeCode,
            &[("ANTHROPIC_BASE_URL", "url"), ("ANTHROPIC_AUTH_TOKEN", "own")],
            "ANTHROPIC_AUTH_TOKEN",
        ),
    ];

    for (harness, variables, name) in cases {
        let settings = owner.capture(harness, Some(&format!("{KEY}\r\n")), variables).unwrap();
        assert_eq!(settings.provider.variables[name], KEY);
        assert_eq!(settings.redact(KEY), "[redacted key]");
    }
}

#[test]
fn a_declined_key_is_not_billed() {
    let owner = OwnerHome::new();
    owner.write(".claude.json", r#"{"customApiKeyResponses": {"rejected": ["declined"]}}"#);

    for (key, count) in [("declined", 0), ("other", 1)] {
        let settings = owner.capture(ClaudeCode, None, &[("ANTHROPIC_API_KEY", key)]).unwrap();
        assert_eq!(settings.provider.variables.len(), count);
    }
}

#[test]
fn unusable_setups_are_refused_with_their_cause() {
    let owner = OwnerHome::new();
    let refusal = |harness, key, variables: &[_]| {
        owner.capture(harness, key, variables).unwrap_err().to_string()
    };

    assert!(refusal(Codex, Some(" "), &[]).contains("Invalid key"));
    assert!(refusal(Codex, None, &[]).contains("keyring"));
    assert!(
        refusal(Codex, Some(KEY), &[("CODEX_HOME", owner.root.to_str().unwrap())])
            .contains("in the repository")
    );
    assert!(refusal(ClaudeCode, Some("sk-ant-oat01-x"), &[]).contains("subscription"));
    assert!(
        refusal(ClaudeCode, Some(KEY), &[("CLAUDE_CODE_USE_VERTEX", "1")]).contains("no API key")
    );

    owner.write(".codex/config.toml", format!("token = {KEY}"));
    assert!(refusal(Codex, None, &[]).ends_with("config.toml: invalid syntax."));

    owner.write("shop/bin/claude", "");
    assert_eq!(
        owner.capture(ClaudeCode, None, &[]).unwrap().program,
        owner.home.join("bin/claude")
    );
    owner.run("ln -sf $PWD/bin/claude ../bin/claude");
    assert!(refusal(ClaudeCode, None, &[]).contains("Cannot find the program claude"));
}
