//! What is sent: text from the command line or standard input, and files, byte for byte.
//! Spec: §11

use std::fs::File;
use std::io::{IsTerminal as _, Read};
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::input;
use messaging_core::limits::PLAINTEXT_BYTES;
use messaging_harness::attach::{Attachable, FILE_BYTES, Refusal};
use messaging_ipc::shapes::Part;

use crate::context::Context;
use crate::fault::Fault;
use crate::speaker::Speaker;

/// The rule of `messaging setup codex --allow`, below a folder of Codex's settings.
const CODEX_RULE: &str = "rules/messaging.rules";

/// The next step after `too_large`.
pub(crate) const SMALLER: &str =
    "compress or split the message: the limit is 511 KiB of text, or 383 KiB of files.";

/// The parts of a message. Text comes from the argument, or from standard input for `-` and for no argument and no file.
pub(crate) async fn parts(
    context: &Context,
    text: Option<String>,
    files: &[PathBuf],
) -> Result<Vec<Part>, Fault> {
    let limits = if files.is_empty() { None } else { limits(context)? };
    let files =
        files.iter().map(|path| file(path, limits.as_ref())).collect::<Result<Vec<_>, _>>()?;
    let text = match text {
        Some(text) if text != "-" => Some(text),
        None if !files.is_empty() => None,
        _ => Some(from_stdin(context).await?),
    };
    let parts: Vec<Part> = text.map(Part::text).into_iter().chain(files).collect();
    let encoded = serde_json::to_vec(&parts).map_or(0, |bytes| bytes.len());
    if encoded > PLAINTEXT_BYTES {
        let message = format!(
            "the message is {encoded} bytes when encoded, and the limit is {PLAINTEXT_BYTES}"
        );
        return Err(Fault::new(Code::TooLarge, message).next(SMALLER));
    }
    Ok(parts)
}

/// The text of a line, from the argument or standard input.
pub(crate) async fn line(context: &Context, text: Option<String>) -> Result<String, Fault> {
    match text {
        Some(text) if text != "-" => Ok(text),
        _ => from_stdin(context).await,
    }
}

async fn from_stdin(context: &Context) -> Result<String, Fault> {
    if std::io::stdin().is_terminal() {
        context.note("Write the message and end it with Ctrl-D.");
    }
    let read =
        tokio::task::spawn_blocking(|| bounded(&mut std::io::stdin().lock(), PLAINTEXT_BYTES))
            .await;
    let bytes = match read {
        Ok(bytes) => bytes.map_err(|problem| problem.fault("standard input"))?,
        Err(_) => return Err(Problem::Unreadable.fault("standard input")),
    };
    text_of(bytes)
}

/// Decodes a message. UTF-8 is kept byte for byte, and UTF-16, which PowerShell writes, is converted.
fn text_of(bytes: Vec<u8>) -> Result<String, Fault> {
    String::from_utf8(bytes).or_else(|error| {
        let line = match input::text(error.as_bytes()) {
            Ok(text) if !text.is_empty() => return Ok(text.into_owned()),
            Ok(_) => 1,
            Err(not_text) => not_text.line,
        };
        Err(Fault::usage(
            format!("standard input is not UTF-8 or UTF-16 text (line {line})"),
            "convert it to UTF-8, or attach it with --file.",
        ))
    })
}

/// The limits on `--file` in a shell of Codex, where a rule lets this command run outside the sandbox. Elsewhere the command
/// can read no more than its caller can, and there are none.
fn limits(context: &Context) -> Result<Option<Attachable>, Fault> {
    let environment = &context.environment;
    if environment.codex_thread.is_none() {
        return Ok(None);
    }
    // The model chooses this command's working folder, but not its server's.
    let folder = match context.speaker() {
        Speaker::Agent(agent) => agent.cwd.as_deref(),
        _ => None,
    };
    let user = environment.user.as_deref();
    let own = environment.codex.clone().or_else(|| Some(user?.join(".codex")));
    let projects = folder.into_iter().flat_map(Path::ancestors).map(|it| it.join(".codex"));
    let has_rule = own.into_iter().chain(projects).any(|it| it.join(CODEX_RULE).exists());
    // Without the agent's folder a project's rule cannot be ruled out.
    if !has_rule && folder.is_some() {
        return Ok(None);
    }
    Ok(Some(Attachable::new(folder, user, &context.place()?).without(context.home().ok())))
}

fn file(path: &Path, limits: Option<&Attachable>) -> Result<Part, Fault> {
    let name =
        path.file_name().and_then(|name| name.to_str()).filter(|name| Part::is_file_name(name));
    let name = name.ok_or_else(|| {
        Fault::usage(
            "an attachment has an invalid file name",
            "rename the file to a plain UTF-8 name.",
        )
    })?;
    let bytes = match limits {
        Some(limits) => std::path::absolute(path)
            .map_err(|_| Refusal::Unreadable)
            .and_then(|path| limits.read(&path))
            .map_err(Problem::Refused),
        None => File::open(path)
            .map_err(|_| Problem::Unreadable)
            .and_then(|mut file| bounded(&mut file, FILE_BYTES)),
    };
    let bytes = bytes.map_err(|problem| match (problem, path.metadata()) {
        (Problem::TooLong | Problem::Refused(Refusal::TooLarge), Ok(found)) if found.is_file() => {
            let (name, size) = (messaging_core::peer_text::one_line(name, 80), found.len());
            let message = format!("{name} is {size} bytes, and the limit for a file is 383 KiB");
            Fault::new(Code::TooLarge, message).next(SMALLER)
        }
        (problem, _) => problem.fault(name),
    })?;
    Ok(Part::file(&bytes, name, None))
}

enum Problem {
    Unreadable,
    TooLong,
    Refused(Refusal),
}

impl Problem {
    fn fault(&self, what: &str) -> Fault {
        let what = messaging_core::peer_text::one_line(what, 80);
        match self {
            Self::Unreadable => Fault::usage(
                format!("{what} could not be read"),
                "check that the file exists and is readable.",
            ),
            Self::Refused(refusal) => {
                Fault::new(refusal.code(), format!("{what}: {}", refusal.message()))
                    .next("attach a file from the agent's working folder, or ask your person to send this one.")
            }
            Self::TooLong => Fault::new(Code::TooLarge, format!("{what} is too large for a message")).next(SMALLER),
        }
    }
}

/// Everything there is to read, unless no message could hold it.
fn bounded(from: &mut impl Read, most: usize) -> Result<Vec<u8>, Problem> {
    let mut bytes = Vec::new();
    from.take(most as u64 + 1).read_to_end(&mut bytes).map_err(|_| Problem::Unreadable)?;
    if bytes.len() > most { Err(Problem::TooLong) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::b64;
    use messaging_ipc::shapes::Content;

    #[test]
    fn a_file_is_sent_byte_for_byte_under_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a b.bin");
        let bytes: Vec<u8> = (0..=255).collect();
        std::fs::write(&path, &bytes).unwrap();
        let part = file(&path, None).unwrap();
        let Some(Content::Raw(raw)) = part.content() else { panic!() };
        assert_eq!(b64::decode_standard(raw).unwrap(), bytes);
        assert_eq!(part.members()["filename"], "a b.bin");
    }

    #[test]
    fn what_cannot_be_sent_says_so() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(file(&folder.path().join("none"), None).unwrap_err().code, Code::InvalidRequest);
        assert_eq!(file(folder.path(), None).unwrap_err().code, Code::InvalidRequest);
        let large = folder.path().join("large");
        std::fs::write(&large, vec![0; 400_000]).unwrap();
        let fault = file(&large, None).unwrap_err();
        assert_eq!(fault.code, Code::TooLarge);
        assert_eq!(fault.message, "large is 400000 bytes, and the limit for a file is 383 KiB");
        std::fs::write(&large, vec![0; FILE_BYTES]).unwrap();
        assert!(file(&large, None).is_ok());
    }
}
