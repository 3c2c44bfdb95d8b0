//! Learns Codex's tools from a request to our own loopback listener, because its events list none.
//! Spec: §11 "Shares"

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use messaging_harness::table::codex::provider::{DEFAULT_PROVIDER, is_bedrock};
use messaging_runtime::group;
use serde_json::Value;
use toml_edit::{DocumentMut, InlineTable, value};

use super::config::CodexConfig;
use super::provider::{PROVIDER_KEY, SIGN_IN_FIELDS, set_dummy_keys};
use crate::ShareError;
use crate::harness::confirm_tools;
use crate::process::{HarnessLaunch, HarnessProcess};

/// Ours, and three that only reach the resources of MCP servers.
const TOOLS: &[&str] = &[
    "mcp__share.list",
    "mcp__share.read",
    "mcp__share.search",
    "list_mcp_resource_templates",
    "list_mcp_resources",
    "read_mcp_resource",
];
const PROBE_TIME: Duration = Duration::from_secs(90);
const REQUEST_BYTES: u64 = 8_000_000;

/// Runs Codex without the key or the question, and checks the tools in its first request.
pub(super) fn confirm(
    launch: &HarnessLaunch<'_>,
    mut config: CodexConfig,
) -> Result<(), ShareError> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    listener.set_nonblocking(true)?;
    // The random path keeps another user of this device from sending the request.
    let path: String = std::iter::repeat_with(messaging_worktree::random_suffix).take(5).collect();
    redirect(&mut config.document, &format!("http://{}/{path}", listener.local_addr()?));

    let mut command = config.build_command(launch, "probe")?;
    set_dummy_keys(&mut command, &launch.settings.provider);
    command.env("NO_PROXY", "127.0.0.1");
    let mut process = HarnessProcess::start(
        &mut command,
        "Say OK.",
        Instant::now() + PROBE_TIME,
        launch.is_stopped.clone(),
    )?;
    let reader = std::thread::spawn(move || super::read_answer(|| process.next_event()));

    let mut request = None;
    group::wait_until(PROBE_TIME, || {
        if let Ok(Some(body)) =
            listener.accept().and_then(|(stream, _)| refuse_request(&stream, &path))
        {
            request.get_or_insert(body);
        }
        reader.is_finished()
    });

    let words = match reader.join() {
        Ok(Err(ShareError::Harness(words))) => words,
        _ => String::new(),
    };
    let request = request.ok_or_else(|| {
        ShareError::ToolsUnconfirmed(format!("its test request did not arrive; {words}"))
    })?;
    confirm_tools(&offered_tools(&request), TOOLS)
}

/// Changes the provider's address and credentials. The rest stays, because it can affect the tools.
fn redirect(config: &mut DocumentMut, url: &str) {
    let id = config
        .get("model_provider")
        .and_then(|item| item.as_str())
        .unwrap_or(DEFAULT_PROVIDER)
        .to_owned();
    if id == DEFAULT_PROVIDER {
        config["openai_base_url"] = value(url);
        return;
    }

    let definition = config.remove("model_providers");
    if is_bedrock(&id) {
        config["model_providers"][&id]["base_url"] = value(url);
        return;
    }

    let mut provider: InlineTable =
        definition.and_then(|item| item.get(&id)?.as_inline_table().cloned()).unwrap_or_default();
    // A built-in provider cannot be redefined. Another keeps its id, which managed settings may require.
    let probe_id = if provider.is_empty() { "probe" } else { &id };

    provider.retain(|name, _| {
        !SIGN_IN_FIELDS.contains(&name) && !["http_headers", "query_params"].contains(&name)
    });
    provider.get_or_insert("name", &id);
    provider.insert("base_url", url.into());
    provider.insert("env_key", PROVIDER_KEY.into());

    config["model_provider"] = value(probe_id);
    config["model_providers"][probe_id] = value(provider);
}

/// Answers with an error that Codex does not retry. Returns the body of a request to the model.
fn refuse_request(mut stream: &TcpStream, path: &str) -> io::Result<Option<Value>> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let mut reader = BufReader::new(stream.take(REQUEST_BYTES));
    let head: Vec<_> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();

    let length = head.iter().find_map(|line| {
        line.to_ascii_lowercase().strip_prefix("content-length:")?.trim().parse().ok()
    });
    let mut body = Vec::new();
    reader.take(length.unwrap_or_default()).read_to_end(&mut body)?;

    let is_for_model =
        head.first().is_some_and(|line| line.starts_with(&format!("POST /{path}/responses ")));
    // Status 426 makes Codex fall back from WebSocket to HTTP at once.
    let status = if is_for_model { "400 Bad Request" } else { "426 Upgrade Required" };
    stream.write_all(
        format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").as_bytes(),
    )?;
    Ok(is_for_model.then(|| serde_json::from_slice(&body).unwrap_or_default()))
}

/// Lists a request's tools, which may also be in the items of its input.
pub(crate) fn offered_tools(request: &Value) -> BTreeSet<String> {
    let lists = elements(&request["input"]).iter().chain([request]);
    lists.flat_map(|item| elements(&item["tools"])).flat_map(tool_names).collect()
}

fn tool_names(tool: &Value) -> Vec<String> {
    let name = tool["name"].as_str().or(tool["type"].as_str()).unwrap_or("an unnamed tool");
    if tool["type"] != "namespace" {
        return vec![name.to_owned()];
    }

    let prefix = if name == "functions" { String::new() } else { format!("{name}.") };
    elements(&tool["tools"])
        .iter()
        .flat_map(tool_names)
        .map(|inner| format!("{prefix}{inner}"))
        .collect()
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
