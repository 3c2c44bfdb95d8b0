//! Message content: text from the command line or standard input, and files.
//! Spec: §11

mod encoding;
mod plain_text;

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::{Path, PathBuf};

use messaging_client::files::{Outgoing, Source};
use messaging_core::code::Code;
use messaging_core::file::{FILES_PER_LINE, StoredFile};
use messaging_core::input::{self, NotText};
use messaging_core::limits::{PARTS_PER_MESSAGE, PLAINTEXT_BYTES};
use messaging_harness::attach::{AttachmentPathError, AttachmentPolicy, FILE_BYTES};
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::methods::msg::FileRoute;
use messaging_ipc::scalars::List;
use messaging_ipc::shapes::Part;
use messaging_runtime::files::PathError;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;

/// The most bytes that are read from standard input. Decoding and removing colours may shorten them a lot.
const STDIN_BYTES: usize = 8 * PLAINTEXT_BYTES;

/// What a text is for. Each purpose has its own limit, and its own way to send more.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TextPurpose {
    AgentMessage,
    ChatMessage,
    WorkerPrompt,
    ContactRequest,
    TauMessage,
}

impl TextPurpose {
    /// Returns the next step after a text that is too long.
    pub(crate) const fn too_long_remedy(self) -> &'static str {
        match self {
            Self::AgentMessage => {
                "save the text to a file, and attach it with --file: a message to an agent can \
                 contain 511 KiB of text. For a finished worker, name the file in a short message \
                 instead."
            }
            Self::ChatMessage => {
                "save the text to a file, and attach it with `messaging send <to> --file PATH`."
            }
            Self::WorkerPrompt => {
                "save the text to a file, and name that file in the prompt. Or send only its end, \
                 with `tail -c 90000`."
            }
            Self::ContactRequest => "write a few sentences, of at most 500 characters.",
            Self::TauMessage => "shorten it, or send it in parts.",
        }
    }
}

/// A message to an agent.
#[derive(Debug)]
pub(crate) struct OutgoingMessageBody {
    /// The parts that are sent inline.
    inline: Vec<Part>,
    /// The files to store separately, if they do not all fit inline.
    apart: Vec<Outgoing>,
}

impl OutgoingMessageBody {
    /// Reads the text from the argument. Uses standard input if the argument is `-`, or if there is
    /// neither an argument nor a file.
    pub(crate) async fn read(
        context: &CliContext,
        text: Option<String>,
        paths: &[PathBuf],
    ) -> Result<Self, CliError> {
        let purpose = TextPurpose::AgentMessage;
        let files = open_attachments(context, paths)?;
        let text = match text {
            Some(text) if text != "-" => Some(text),
            None if !files.is_empty() => None,
            None => Some(from_stdin(context, purpose).await?)
                .filter(|text| !text.trim().is_empty())
                .map(Some)
                .ok_or_else(|| {
                    CliError::usage(
                        "no text was given, and standard input is empty; nothing was sent",
                        "give the text as an argument.",
                    )
                })?,
            Some(_) => Some(from_stdin(context, purpose).await?),
        };

        let text: Vec<_> = text.map(Part::text).into_iter().collect();
        let encoded_len = serde_json::to_vec(&text).map_or(0, |bytes| bytes.len());
        if encoded_len > PLAINTEXT_BYTES {
            let message = format!(
                "the message is {encoded_len} bytes when encoded, and the limit is \
                 {PLAINTEXT_BYTES}"
            );
            return Err(
                CliError::new(Code::TooLarge, message).with_remedy(purpose.too_long_remedy())
            );
        }

        let inline = files.iter().map(|file| match &file.source {
            Source::Bytes(bytes) => Some(Part::file(bytes, &file.name, None)),
            Source::File(_) => None,
        });
        Ok(
            match text
                .iter()
                .cloned()
                .map(Some)
                .chain(inline)
                .collect::<Option<Vec<_>>>()
                .filter(|parts| Part::fit_inline(parts))
            {
                Some(inline) => Self { inline, apart: Vec::new() },
                None => Self { inline: text, apart: files },
            },
        )
    }

    /// Stores the files that are not sent inline. Returns all parts and the stored files.
    pub(crate) async fn store_attachments(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        route: &FileRoute,
    ) -> Result<(CliMessageParts, Vec<StoredFile>), CliError> {
        let stored_files = crate::mail::files::store(context, link, self.apart, route).await?;
        Ok((
            List::new(
                self.inline.into_iter().chain(stored_files.iter().map(Part::stored)).collect(),
            )?,
            stored_files,
        ))
    }
}

/// The parts of a message.
pub(crate) type CliMessageParts = List<Part, 1, PARTS_PER_MESSAGE>;

/// Opens the files of `--file`, and reads the small ones.
pub(crate) fn open_attachments(
    context: &CliContext,
    paths: &[PathBuf],
) -> Result<Vec<Outgoing>, CliError> {
    if paths.len() > FILES_PER_LINE {
        return Err(CliError::usage(
            "too many files: the maximum is 8",
            "send them in several messages.",
        ));
    }
    let limits = if paths.is_empty() { None } else { attachment_policy(context)? };
    paths.iter().map(|path| open_attachment(path, limits.as_ref())).collect()
}

/// Returns the text of a chat message, from the argument or standard input.
pub(crate) async fn read_chat_text(
    context: &CliContext,
    text: Option<String>,
    purpose: TextPurpose,
) -> Result<String, CliError> {
    match text {
        Some(text) if text != "-" => Ok(text),
        _ => from_stdin(context, purpose).await,
    }
}

/// Reads a text of at most `most` bytes from a file, or from standard input if the path is `-`. An
/// agent can name only the files that it may attach.
pub(crate) async fn read_text_file(
    context: &CliContext,
    path: &Path,
    most: usize,
) -> Result<String, CliError> {
    let too_long_error = || {
        CliError::new(Code::TooLarge, format!("the text has more than {most} bytes"))
            .with_remedy("shorten it.")
    };
    let is_piped = path == Path::new("-");
    let bytes = if is_piped {
        read_stdin_bytes(context, TextPurpose::AgentMessage).await
    } else {
        open_attachment(path, attachment_policy(context)?.as_ref()).and_then(|file| {
            match file.source {
                Source::Bytes(bytes) => Ok(bytes),
                Source::File(_) => Err(too_long_error()),
            }
        })
    };
    let bytes = bytes
        .map_err(|fault| if fault.code == Code::TooLarge { too_long_error() } else { fault })?;

    let text = if is_piped {
        decode_stdin(context, &bytes)?
    } else {
        input::text(&bytes).map(String::from).map_err(|NotText { line }| {
            let message = format!("the text is not in UTF-8 or UTF-16 (line {line})");
            CliError::usage(message, encoding::CONVERT)
        })?
    };
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if text.len() > most { Err(too_long_error()) } else { Ok(text.trim_end().to_owned()) }
}

/// Appends standard input to a text as plain text, for `--stdin`.
pub(crate) async fn with_stdin(
    context: &CliContext,
    text: Option<String>,
    purpose: TextPurpose,
) -> Result<String, CliError> {
    let output = decode_stdin(context, &read_stdin_bytes(context, purpose).await?)?;
    let stdin_text = check_text_length(plain_text::from_terminal_output(&output), purpose)?;
    if stdin_text.trim().is_empty() {
        let error_message = "--stdin was given, and standard input is empty; nothing was sent";
        return Err(CliError::usage(error_message, "check the command before the pipe."));
    }

    Ok(match text.filter(|text| text != "-") {
        Some(text) => format!("{text}\n\n{stdin_text}"),
        None => stdin_text,
    })
}

async fn from_stdin(context: &CliContext, purpose: TextPurpose) -> Result<String, CliError> {
    let bytes = read_stdin_bytes(context, purpose).await?;
    let text = decode_stdin(context, &bytes)?;
    // UTF-8 is sent byte for byte, so it keeps its byte-order mark.
    check_text_length(String::from_utf8(bytes).unwrap_or(text), purpose)
}

/// Decodes standard input, and warns if some of its bytes are invalid.
fn decode_stdin(context: &CliContext, bytes: &[u8]) -> Result<String, CliError> {
    let (text, damage) = encoding::decode(bytes)?;
    if let Some(NotText { line }) = damage {
        context.print_note(&format!(
            "Warning: standard input has bytes that are not UTF-8, first in line {line}. They \
             became U+FFFD. To keep them, {}",
            encoding::CONVERT
        ));
    }
    Ok(text)
}

async fn read_stdin_bytes(context: &CliContext, purpose: TextPurpose) -> Result<Vec<u8>, CliError> {
    if io::stdin().is_terminal() {
        context.print_note("Write the message and end it with Ctrl-D.");
    }
    let read_result =
        tokio::task::spawn_blocking(|| read_bounded(&mut io::stdin().lock(), STDIN_BYTES)).await;
    read_result
        .unwrap_or_else(|error| Err(BodyReadError::Unreadable(error.into())))
        .map_err(|problem| stdin_error(problem, purpose))
}

/// Refuses a text that no message can hold. A purpose's own lower limit is checked where the text is used.
fn check_text_length(text: String, purpose: TextPurpose) -> Result<String, CliError> {
    if text.len() > PLAINTEXT_BYTES {
        return Err(stdin_error(BodyReadError::TooLong, purpose));
    }
    Ok(text)
}

fn stdin_error(problem: BodyReadError, purpose: TextPurpose) -> CliError {
    problem
        .into_cli_error("standard input")
        .with_remedy_for_code(Code::TooLarge, purpose.too_long_remedy())
}

/// If the caller is an agent, returns the limits on which files `--file` may attach. They are the
/// same as for the messaging tools, and are needed because the harness's own file rules do not
/// apply to this command.
fn attachment_policy(context: &CliContext) -> Result<Option<AttachmentPolicy>, CliError> {
    let ProcessCallerKind::Agent(agent) = context.caller() else { return Ok(None) };
    // Use the working folder of the agent's MCP server, because the model can choose this command's
    // working folder.
    let limits = AttachmentPolicy::new(
        agent.cwd.as_deref(),
        context.environment.user.as_deref(),
        &context.socket_location()?,
    );
    Ok(Some(limits.excluding_home(context.home().ok())))
}

fn open_attachment(path: &Path, limits: Option<&AttachmentPolicy>) -> Result<Outgoing, CliError> {
    if path.file_name().is_none() {
        let message = format!("the attachment {} is not a file", path.display());
        return Err(CliError::usage(
            message,
            "name a file; to send a folder, make an archive of it first.",
        ));
    }

    let name =
        path.file_name().and_then(|name| name.to_str()).filter(|name| Part::is_file_name(name));
    let name = name.ok_or_else(|| {
        CliError::usage(
            format!("the attachment {} has an invalid file name", path.display()),
            "rename the file to a plain UTF-8 name.",
        )
    })?;
    let open_result = match limits {
        Some(limits) => std::path::absolute(path)
            .map_err(AttachmentPathError::from)
            .and_then(|path| limits.open(&path))
            .map_err(BodyReadError::Refused),
        None => File::open(path).map_err(BodyReadError::Unreadable),
    };
    let source = open_result.and_then(|mut file| match file.metadata() {
        Ok(found) if found.is_file() && found.len() > FILE_BYTES as u64 => Ok(Source::File(file)),
        _ => read_bounded(&mut file, FILE_BYTES).map(Source::Bytes),
    });
    let source = source.map_err(|problem| match problem {
        BodyReadError::TooLong => problem
            .into_cli_error(name)
            .with_remedy("write it to a file first: a pipe can carry 383 KiB."),
        BodyReadError::Unreadable(cause) => {
            CliError::path_argument(PathError::new("read", path, cause))
        }
        BodyReadError::Refused(_) => problem.into_cli_error(name),
    })?;
    Ok(Outgoing { name: name.to_owned(), media_type: None, source })
}

enum BodyReadError {
    Unreadable(io::Error),
    TooLong,
    Refused(AttachmentPathError),
}

impl BodyReadError {
    fn into_cli_error(self, what: &str) -> CliError {
        let source_name = messaging_core::peer_text::one_line(what, 80);
        match self {
            Self::Unreadable(cause) => {
                CliError::usage(format!("cannot read {source_name}: {cause}"), "check the input.")
            }
            Self::Refused(refusal) => {
                CliError::new(refusal.code(), format!("{source_name}: {}", refusal.message()))
                    .with_remedy(
                        "attach a file from the agent's working folder, or ask your person to \
                         send this one.",
                    )
            }
            Self::TooLong => {
                CliError::new(Code::TooLarge, format!("{source_name} is too large for a message"))
            }
        }
    }
}

/// Reads all input, and fails if it exceeds `most` bytes.
fn read_bounded(from: &mut impl Read, most: usize) -> Result<Vec<u8>, BodyReadError> {
    let mut bytes = Vec::new();
    from.take(most as u64 + 1).read_to_end(&mut bytes).map_err(BodyReadError::Unreadable)?;
    if bytes.len() > most { Err(BodyReadError::TooLong) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_reads_small_files_opens_large_ones_and_explains_failures() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a b.bin");
        assert_eq!(open_attachment(&path, None).unwrap_err().code, Code::InvalidRequest);
        assert_eq!(open_attachment(folder.path(), None).unwrap_err().code, Code::InvalidRequest);
        assert_eq!(open_attachment("/dev/zero".as_ref(), None).unwrap_err().code, Code::TooLarge);
        std::fs::write(&path, vec![255; FILE_BYTES]).unwrap();
        let small = open_attachment(&path, None).unwrap();
        assert!(
            small.name == "a b.bin"
                && matches!(small.source, Source::Bytes(bytes) if bytes == vec![255; FILE_BYTES])
        );
        std::fs::write(&path, vec![0; FILE_BYTES + 1]).unwrap();
        assert!(matches!(open_attachment(&path, None).unwrap().source, Source::File(_)));
    }
}
