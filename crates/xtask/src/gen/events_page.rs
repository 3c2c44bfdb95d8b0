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
Besides the events below, the warning `tunnel.failed` gives the `cause` when the process that connects to a hosted relay fails.

| Event | Level |
|---|---|
";

const DEBUG_LOG: &str = "
## The debug log

With `MESSAGING_LOG=debug`, a command writes these events to standard error. Hooks, workers' keepers and `messaging ui` write them to
`logs/debug.log` in the home, unless that is no regular file, or `ulimit -f` is set. Only you can read the file. It is rotated at 10 MiB, and five old files are kept.
Each line has its process's `pid`, and no prompt, message or argument. Any other value turns this log off.

| Event | Fields |
|---|---|
| `hook.started` | the `harness`, and its event's `name` |
| `hook.ignored`, `hook.no_session` | the `cause`: what is wrong with the input, or why no agent was found |
| `hook.ended` | the `outcome`, and the duration in `ms` |
| `step.failed` | the `step` that a hook or a waiter gave up, such as waking the agent, and the `cause` in a file, socket or process |
| `daemon.unreachable` | the `cause` |
| `daemon.called` | the `method`, its `error` code if it failed, and `ms` |
| `git.ran`, `script.ran` | git's `subcommand`, the exit `status` or the system's `error`, and `ms` |
| `keeper.started` | whether it is `resting` until the worker's next run |
| `keeper.ended` | the `reason`, the command's `status`, and whether the result was `stored` |
";

pub(super) fn page() -> GeneratedFile {
    let mut text = HEAD.to_owned();
    for (name, level) in LogEvent::TABLE {
        let _ = writeln!(text, "| `{name}` | {} |", level.as_str());
    }
    text.push_str(DEBUG_LOG);
    GeneratedFile { path: "docs/reference/events.md".to_owned(), text }
}
