//! `messaging daemon logs`.
//! Spec: §11, §8.1

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead as _, BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use messaging_core::code::Code;
use messaging_core::json;
use messaging_core::time::Ms;
use messaging_runtime::files::{IoResultExt as _, PathError, number_and_links};
use serde_json::{Map, Value};

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, timestamp};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Show the daemon's log
///
/// The log contains events, ids and codes. It never contains a message, a key or a ticket.
///
/// Examples:
///   messaging daemon logs
///   messaging daemon logs -f --level warn
///   messaging daemon logs -n 500 --json
///
/// See also: messaging doctor, messaging status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DaemonLogsArgs {
    /// Keep running and show new lines
    #[arg(short, long)]
    follow: bool,
    /// Show at most this many recent log lines
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(0..=100_000))]
    lines: u64,
    /// Show only log lines of this level and above
    #[arg(long, value_name = "LEVEL", default_value = "debug")]
    level: LogLevelArg,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum LogLevelArg {
    Debug,
    Info,
    Warn,
    Error,
}

const POLL: Duration = Duration::from_millis(250);
/// The maximum length of a log line, in bytes. The daemon never writes one this long.
const LINE_BYTES: usize = 65_536;

impl DaemonLogsArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let path = context.home()?.join("logs").join("messagingd.log");
        let line_limit = usize::try_from(self.lines).unwrap_or(usize::MAX);
        let mut last_lines = VecDeque::new();
        let mut log_follower = LogFileFollower::open(&path)?;
        while let Some(line) = log_follower.next_line()? {
            if let Some(line) = DaemonLogLine::parse(&line).filter(|line| line.level >= self.level)
            {
                last_lines.push_back(line);
                if last_lines.len() > line_limit {
                    last_lines.pop_front();
                }
            }
        }
        for line in &last_lines {
            if line.print(context).is_err() {
                return Ok(CliOutput::already_printed());
            }
        }
        if !self.follow {
            return Ok(CliOutput::already_printed());
        }
        loop {
            tokio::time::sleep(POLL).await;
            log_follower.reopen_if_rotated()?;
            while let Some(line) = log_follower.next_line()? {
                let line = DaemonLogLine::parse(&line).filter(|line| line.level >= self.level);
                if line.is_some_and(|line| line.print(context).is_err()) {
                    return Ok(CliOutput::already_printed());
                }
            }
        }
    }
}

/// A reader that follows a growing log file.
struct LogFileFollower {
    path: PathBuf,
    file: BufReader<File>,
    inode: u64,
    /// The start of a line whose end is not written yet.
    partial: Vec<u8>,
}

impl LogFileFollower {
    fn open(path: &Path) -> Result<Self, CliError> {
        let file = File::open(path).map_err(|error| match error.kind() {
            ErrorKind::NotFound => CliError::new(
                Code::NotFound,
                "there is no log: no daemon has run in this messaging folder",
            )
            .with_remedy("run `messaging daemon start`."),
            _ => PathError::new("read", path, error).into(),
        })?;
        let inode = number_and_links(&file).with_path("read", path)?.0;
        Ok(Self { path: path.to_owned(), file: BufReader::new(file), inode, partial: Vec::new() })
    }

    /// Returns the next complete line, or `None` at the current end of the file.
    fn next_line(&mut self) -> Result<Option<Vec<u8>>, CliError> {
        self.file.read_until(b'\n', &mut self.partial).with_path("read", &self.path)?;
        if self.partial.last() != Some(&b'\n') {
            if self.partial.len() > LINE_BYTES {
                self.partial.clear();
            }
            return Ok(None);
        }
        Ok(Some(std::mem::take(&mut self.partial)))
    }

    fn reopen_if_rotated(&mut self) -> Result<(), CliError> {
        let now = File::open(&self.path).and_then(|file| number_and_links(&file));
        match now {
            Ok((inode, _)) if inode != self.inode => {
                *self = Self::open(&self.path)?;
                Ok(())
            }
            // The file is briefly missing during a rotation.
            _ => Ok(()),
        }
    }
}

/// One line of the log.
struct DaemonLogLine {
    at: Ms,
    level: LogLevelArg,
    event: String,
    fields: Map<String, Value>,
    whole: Value,
}

impl DaemonLogLine {
    /// Parses a log line. Returns `None` for a malformed one, such as a line truncated by a crash.
    fn parse(text: &[u8]) -> Option<Self> {
        let line_json = json::parse(text, LINE_BYTES).ok()?;
        let mut fields = line_json.as_object()?.clone();
        let at = Ms(fields.remove("ts")?.as_u64()?);
        let level = match fields.remove("level")?.as_str()? {
            "debug" => LogLevelArg::Debug,
            "info" => LogLevelArg::Info,
            "warn" => LogLevelArg::Warn,
            "error" => LogLevelArg::Error,
            _ => return None,
        };
        let event = fields.remove("event")?.as_str()?.to_owned();
        Some(Self { at, level, event, fields, whole: line_json })
    }

    fn print(&self, context: &CliContext) -> std::io::Result<()> {
        context.print_event(&self.whole, &self.render(&context.screen))
    }

    fn render(&self, screen: &OutputSettings) -> String {
        let (name, style) = match self.level {
            LogLevelArg::Debug => ("debug", TextStyle::Dim),
            LogLevelArg::Info => ("info ", TextStyle::Plain),
            LogLevelArg::Warn => ("warn ", TextStyle::Warn),
            LogLevelArg::Error => ("error", TextStyle::Bad),
        };
        let mut line =
            format!("{} {} {}", timestamp(self.at), screen.paint(style, name), self.event);
        for (name, value) in &self.fields {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            line.push(' ');
            line += &messaging_core::peer_text::one_line(&format!("{name}={value}"), 300);
        }
        line.push('\n');
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn log_line_is_rendered_as_readable_text() {
        let line = br#"{"ts":1767225600000,"level":"warn","event":"relay.closed","code":4001,"reason":"auth"}"#;
        let text = DaemonLogLine::parse(line).unwrap().render(&OutputSettings::terminal());
        assert_eq!(text, "2026-01-01T00:00:00Z warn  relay.closed code=4001 reason=auth\n");
        for bad in
            [&b"{\"ts\":1,\"lev"[..], b"", b"[]", b"{\"ts\":1,\"level\":\"x\",\"event\":\"e\"}"]
        {
            assert!(DaemonLogLine::parse(bad).is_none());
        }
    }

    #[test]
    fn a_growing_and_rotating_log_is_followed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        std::fs::write(&path, "one\ntw").unwrap();
        let mut tail = LogFileFollower::open(&path).unwrap();
        assert_eq!(tail.next_line().unwrap(), Some(b"one\n".to_vec()));
        assert_eq!(tail.next_line().unwrap(), None);
        let mut file = std::fs::OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(b"o\n").unwrap();
        assert_eq!(tail.next_line().unwrap(), Some(b"two\n".to_vec()));
        std::fs::rename(&path, folder.path().join("log.1")).unwrap();
        tail.reopen_if_rotated().unwrap();
        std::fs::write(&path, "three\n").unwrap();
        tail.reopen_if_rotated().unwrap();
        assert_eq!(tail.next_line().unwrap(), Some(b"three\n".to_vec()));
    }
}
