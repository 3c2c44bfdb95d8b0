//! Asks Codex, after a probe has confirmed its tools.
//! Spec: §11 "Shares"

mod config;
pub(crate) mod probe;
pub(crate) mod provider;

use std::path::Path;

use messaging_runtime::files::IoResultExt as _;
use serde_json::Value;

use self::config::CodexConfig;
use crate::process::{HarnessLaunch, HarnessProcess};
use crate::{MAX_CALLS, ShareError, text};

/// The `CODEX_HOME` of the real run, in the scratch folder.
const RUN_FOLDER: &str = "codex";
const SIGN_IN_FILE: &str = "auth.json";

pub(crate) fn ask(
    launch: &HarnessLaunch<'_>,
    server: &[String],
    prompt: &str,
) -> Result<String, ShareError> {
    let config = CodexConfig::prepare(launch, server)?;
    probe::confirm(launch, config.clone())?;

    let provider = &launch.settings.provider;
    if let Some(folder) = &provider.sign_in_folder {
        link_sign_in(
            &folder.join(SIGN_IN_FILE),
            &launch.create_folder(RUN_FOLDER)?.join(SIGN_IN_FILE),
        )?;
    }

    // The tokens of `aws sso login` are found only through the home folder.
    #[cfg(unix)]
    if provider.variables.contains_key("AWS_CONFIG_FILE")
        && let Some(home) = launch.settings.system_variables.get("HOME")
    {
        link_sign_in(&Path::new(home).join(".aws"), &launch.create_folder("home")?.join(".aws"))?;
    }

    let mut command = config.build_command(launch, RUN_FOLDER)?;
    let mut process = HarnessProcess::start(
        command.envs(&provider.variables),
        prompt,
        launch.deadline,
        launch.is_stopped.clone(),
    )?;
    read_answer(|| process.next_event())
}

/// Links the file, because a refresh token works once: refreshing a copy would sign the owner out.
fn link_sign_in(file: &Path, link: &Path) -> Result<(), ShareError> {
    #[cfg(unix)]
    let outcome = std::os::unix::fs::symlink(file, link);
    #[cfg(windows)]
    let outcome = std::fs::hard_link(file, link);
    Ok(outcome.with_path("link", file)?)
}

pub(crate) fn read_answer(
    mut next_event: impl FnMut() -> Result<Value, ShareError>,
) -> Result<String, ShareError> {
    let text_of = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut answer = String::new();
    let mut calls = 0;
    while calls <= MAX_CALLS {
        let event = next_event()?;
        let item = &event["item"];
        match (event["type"].as_str().unwrap_or_default(), item["type"].as_str()) {
            ("turn.completed", _) => return Ok(answer),
            ("turn.failed", _) => {
                let words = text_of(&event["error"]["message"]);
                if words.ends_with("max_output_tokens") && !answer.is_empty() {
                    return Ok(answer + text::CUT_OFF);
                }
                return Err(ShareError::Harness(words));
            }
            ("error", _) if text_of(&event["message"]).contains("unexpected status 401") => {
                return Err(ShareError::KeyRejected(401));
            }
            ("log", _) if text_of(&event["message"]).contains("blocked by PreToolUse hook") => {
                return Err(ShareError::CallDenied);
            }
            (_, Some("mcp_tool_call")) if is_denied(item) => return Err(ShareError::CallDenied),
            // A call of a tool that does not exist has no event.
            ("log", _) if text_of(&event["message"]).contains("error=unsupported") => calls += 1,
            (_, None | Some("reasoning" | "error")) => {}
            (_, Some("agent_message")) => answer = text_of(&item["text"]),
            (stage, Some("mcp_tool_call")) if is_own_call(item) => {
                calls += usize::from(stage == "item.started");
                answer.clear();
            }
            (_, Some(kind)) => {
                return Err(ShareError::ToolsUnconfirmed(format!(
                    "it reported an unexpected {kind}."
                )));
            }
        }
    }
    Err(ShareError::TooManyCalls)
}

/// Whether a call went to our server. Codex names itself when it lists all servers' resources.
fn is_own_call(item: &Value) -> bool {
    item["server"] == "share" || item["server"] == "codex"
}

/// Whether Codex refused a call for want of an approval, which managed settings can demand.
fn is_denied(item: &Value) -> bool {
    let words = item["error"]["message"].as_str().unwrap_or_default();
    ["approval", "rejected", "cancelled", "blocked"].iter().any(|word| words.contains(word))
}
