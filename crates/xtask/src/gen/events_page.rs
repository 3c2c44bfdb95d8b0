//! Generates `docs/reference/events.md`: every daemon log event in `daemon-engine::events`.

use super::GeneratedFile;
use messaging_daemon_engine::events::LogEvent;
use std::fmt::Write as _;

const HEAD: &str = "\
<!-- Written by `cargo xtask gen` from `daemon-engine/events`. -->

# The daemon's log

The log has one JSON object per line: `ts` (milliseconds), `level`, `event`, and the event's fields. `error` marks a bug or a
state that the daemon cannot recover from by itself, and `warn` marks something to investigate. Set the level with `log.level`
in `config.json`, or with `MESSAGING_LOG`. The log never contains a message body, a key, a ticket, a token or a peer's text.

| Event | Level |
|---|---|
";

pub(super) fn page() -> GeneratedFile {
    let mut text = HEAD.to_owned();
    for (name, level) in LogEvent::TABLE {
        let _ = writeln!(text, "| `{name}` | {} |", level.as_str());
    }
    GeneratedFile { path: "docs/reference/events.md".to_owned(), text }
}
