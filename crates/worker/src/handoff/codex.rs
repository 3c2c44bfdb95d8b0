//! Has Codex's app server store a text in a new conversation.
//! Spec: §11 "Handoffs"

use std::io;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

use super::spawn;

struct AppServer {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

pub(super) async fn is_signed_in(command: Command) -> io::Result<bool> {
    let mut server = AppServer::start(command).await?;
    let state = server.call("account/read", json!({})).await?;
    server.close().await?;
    Ok(!state["account"].is_null() || state["requiresOpenaiAuth"] != true)
}

/// Returns the id of the conversation.
pub(super) async fn store(command: Command, folder: &Path, text: &str) -> io::Result<String> {
    let mut server = AppServer::start(command).await?;
    let started = server.call("thread/start", json!({"cwd": folder})).await?;
    let id =
        started["thread"]["id"].as_str().ok_or_else(|| io::Error::other("it began no thread"))?;
    let message = json!({"type": "message", "role": "user", "content": [{"type": "input_text", "text": text}]});
    server.call("thread/inject_items", json!({"threadId": id, "items": [message]})).await?;
    server.close().await?;
    Ok(id.to_owned())
}

impl AppServer {
    async fn start(command: Command) -> io::Result<Self> {
        let mut child = spawn(command, &["app-server"])?;
        let (input, output) =
            child.stdin.take().zip(child.stdout.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let mut server = Self { child, input, output: BufReader::new(output).lines() };
        let client = json!({"name": "messaging", "version": env!("CARGO_PKG_VERSION")});
        server.call("initialize", json!({"clientInfo": client})).await?;
        Ok(server)
    }

    /// Each method is called once, so its name is the call's id.
    async fn call(&mut self, method: &str, params: Value) -> io::Result<Value> {
        let request = json!({"id": method, "method": method, "params": params});
        self.input.write_all(format!("{request}\n").as_bytes()).await?;
        while let Some(line) = self.output.next_line().await? {
            let mut reply: Value = serde_json::from_str(&line).unwrap_or_default();
            if reply["id"] == method {
                return match reply["error"]["message"].as_str() {
                    Some(why) => Err(io::Error::other(format!("it refused {method}: {why}"))),
                    None => Ok(reply["result"].take()),
                };
            }
        }
        Err(io::Error::other(format!("it ended during {method}")))
    }

    /// Waits until it has written its files.
    async fn close(self) -> io::Result<()> {
        let Self { mut child, input, output } = self;
        drop(input);
        tokio::io::copy(&mut output.into_inner(), &mut tokio::io::sink()).await?;
        child.wait().await.map(drop)
    }
}
