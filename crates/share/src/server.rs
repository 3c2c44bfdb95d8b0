//! The MCP server `share`: JSON-RPC with one message a line.
//! Spec: §11 "Shares"

mod page;
mod search;
mod tools;

use std::io::{self, BufRead, Write};

use messaging_runtime::files::IoResultExt as _;
use serde_json::{Value, json};

use self::tools::FileTools;
use crate::{MAX_CALLS, ShareError};

/// From this many remaining calls on, each result tells the model to finish.
const WARNING_CALLS: usize = 8;
/// The same after this much output, which the owner pays for again in every later request.
const WARNING_BYTES: usize = 200_000;

/// Serves `list`, `search` and `read` until the input ends. `argument` is the one that
/// [`answer`](crate::answer()) appended to the command: a file that names the commit and paths.
pub fn serve_files(
    argument: &str,
    input: impl BufRead,
    mut output: impl Write,
) -> Result<(), ShareError> {
    let commit = std::fs::read(argument)
        .and_then(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::from))
        .with_path("read", argument)?;
    let mut server =
        FileServer { tools: FileTools::open(commit)?, calls_left: MAX_CALLS, sent_bytes: 0 };
    let reads_file = reads_file(argument);

    for line in input.split(b'\n') {
        if let Some(response) = server.respond(&line?) {
            if let reads @ 1.. = server.tools.reads.get() {
                std::fs::write(&reads_file, reads.to_string()).with_path("write", &reads_file)?;
            }
            output.write_all(format!("{response}\n").as_bytes())?;
            output.flush()?;
        }
    }
    Ok(())
}

/// Whether the server with this argument has sent lines of a file.
pub(crate) fn has_read(argument: &str) -> bool {
    std::path::Path::new(&reads_file(argument)).exists()
}

fn reads_file(argument: &str) -> String {
    format!("{argument}.reads")
}

struct FileServer {
    tools: FileTools,
    calls_left: usize,
    sent_bytes: usize,
}

impl FileServer {
    /// Returns the response to a line. A notification has none.
    fn respond(&mut self, line: &[u8]) -> Option<Value> {
        let Ok(request) = serde_json::from_slice::<Value>(line) else {
            return Some(error_response(&Value::Null, -32700, "Parse error"));
        };
        let id = request.get("id")?;

        let result = match request["method"].as_str()? {
            "initialize" => json!({
                "protocolVersion": "2025-06-18",
                "capabilities": {"tools": {}},
                "serverInfo": {"name": "share", "version": env!("CARGO_PKG_VERSION")},
            }),
            "ping" => json!({}),
            "tools/list" => json!({"tools": tools::definitions()}),
            "tools/call" => self.call(&request["params"]),
            _ => return Some(error_response(id, -32601, "Method not found")),
        };
        Some(json!({"jsonrpc": "2.0", "id": id, "result": result}))
    }

    fn call(&mut self, params: &Value) -> Value {
        let outcome = match self.calls_left {
            0 => Err("The limit on calls is reached."),
            _ => self.tools.call(params["name"].as_str().unwrap_or_default(), &params["arguments"]),
        };
        self.calls_left = self.calls_left.saturating_sub(1);

        let is_error = outcome.is_err();
        let mut text = outcome.unwrap_or_else(str::to_owned);
        self.sent_bytes += text.len();
        if self.calls_left <= WARNING_CALLS {
            text += &format!("\n[Calls left: {}. Answer now with what you know.]", self.calls_left);
        } else if self.sent_bytes >= WARNING_BYTES {
            text += "\n[The budget is nearly used up. Answer now with what you know.]";
        }
        json!({"content": [{"type": "text", "text": text}], "isError": is_error})
    }
}

fn error_response(id: &Value, code: i32, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": {"code": code, "message": message}})
}
