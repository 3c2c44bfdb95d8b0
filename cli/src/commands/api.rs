//! `messaging api`.
//! Spec: §11

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::json;
use messaging_ipc::line::LINE_BYTES;
use messaging_ipc::methods::{KeyScope, Method};
use messaging_ipc::request::GRANT_BYTES;
use messaging_runtime::files::PathError;
use serde_json::{Map, Value};

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::render::CliOutput;

/// Call a daemon method and print its result
///
/// Give the parameters as a JSON object: in the argument, in a file as @FILE, or on standard input with `-`.
///
/// Examples:
///   messaging api daemon.health
///   messaging api conv.read @params.json
///   messaging api team.revoke '{"inviteId":"01JZ3V7H2Q4W8X9Y0Z1A2B3C4D"}'
///
/// See also: messaging status, messaging help
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ApiArgs {
    /// Method name, from docs/reference/methods.md
    #[arg(value_name = "METHOD", add = ArgValueCompleter::new(complete::methods))]
    method: String,
    /// Parameters as a JSON object [default: none]
    #[arg(value_name = "PARAMS")]
    params: Option<String>,
    /// Read the host's grant for this call from a file
    #[arg(long, value_name = "FILE")]
    grant_file: Option<PathBuf>,
}

impl ApiArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let params = match self.params.as_deref() {
            None => Value::Object(Map::new()),
            Some("-") => parse_json_object(&from_stdin().await?)?,
            Some(text) => match text.strip_prefix('@') {
                Some(path) => parse_json_object(&from_file(Path::new(path), LINE_BYTES)?)?,
                None => parse_json_object(text.as_bytes())?,
            },
        };
        let grant = match &self.grant_file {
            Some(path) => {
                let bytes = from_file(path, GRANT_BYTES)?;
                let text = messaging_core::input::text(&bytes).map_err(|_| {
                    CliError::usage("the grant is not UTF-8", "ask the host for a new one.")
                })?;
                Some(text.trim().to_owned())
            }
            None => None,
        };
        let link = context.connect().await?;
        let call_result = link.call_raw(&self.method, params, grant).await;
        let result = call_result.map_err(|fault| with_next_step(fault, &self.method))?;
        let text = context.format_json(&result, context.screen.tty) + "\n";
        Ok(CliOutput::new(result, text))
    }
}

/// Adds a suggested next step to the error if the method is unknown, or if it needs a session
/// registered on the same connection, which this one-call command never has.
fn with_next_step(fault: CliError, method: &str) -> CliError {
    match (fault.code, Method::parse(method)) {
        (Code::InvalidRequest, None) => fault.with_remedy(
            "find the method name in docs/reference/methods.md, or with Tab completion \
             (`messaging completions`).",
        ),
        (Code::NotFound, Some(known)) if known.row().key == KeyScope::Key => fault.with_remedy(
            "use `messaging inbox`, `read`, `send` or `task`, which register a session first.",
        ),
        _ => fault,
    }
}

fn parse_json_object(text: &[u8]) -> Result<Value, CliError> {
    let text = messaging_core::input::text(text).unwrap_or_default();
    match json::parse(text.as_bytes(), LINE_BYTES) {
        Ok(value) if value.is_object() => Ok(value),
        _ => Err(CliError::usage(
            "the parameters are not a JSON object",
            "use an object without duplicate keys or numbers of 2^53 or more, as in \
             '{\"limit\":10}'.",
        )),
    }
}

fn from_file(path: &Path, most: usize) -> Result<Vec<u8>, CliError> {
    let unreadable_error = |error| CliError::path_argument(PathError::new("read", path, error));
    read_bounded(std::fs::File::open(path).map_err(unreadable_error)?, most, unreadable_error)
}

async fn from_stdin() -> Result<Vec<u8>, CliError> {
    let unreadable_error = |error: io::Error| {
        CliError::usage(format!("cannot read standard input: {error}"), "use a file.")
    };
    let read_stdin = move || read_bounded(io::stdin().lock(), LINE_BYTES, unreadable_error);
    tokio::task::spawn_blocking(read_stdin).await.map_err(|error| unreadable_error(error.into()))?
}

fn read_bounded(
    from: impl Read,
    most: usize,
    unreadable: impl FnOnce(io::Error) -> CliError,
) -> Result<Vec<u8>, CliError> {
    let limit = u64::try_from(most).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    from.take(limit).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() > most {
        let error_message = format!("the input is longer than {most} bytes");
        return Err(CliError::new(Code::TooLarge, error_message)
            .with_remedy("shorten it, or make several calls."));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_api_call_suggests_the_method_reference_or_a_command() {
        let next = |code, method| with_next_step(CliError::new(code, "x"), method).remedy;
        assert!(next(Code::InvalidRequest, "daemon.helth").contains("docs/reference/methods.md"));
        assert!(next(Code::NotFound, "inbox.list").contains("`messaging inbox`"));
        let usual = CliError::new(Code::NotFound, "x").remedy;
        assert_eq!(next(Code::NotFound, "people.get"), usual);
    }
}
