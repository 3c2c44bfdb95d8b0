//! Shows long text through the person's pager.
//! Spec: §11

use std::io::Write as _;
use std::process::{Command, Stdio};

use messaging_worktree::git::find_trusted;

use crate::context::CliContext;

/// Shows `text` through `$PAGER` on a terminal. Returns false if there is no pager, so the caller
/// must print the text.
pub(crate) fn show(context: &CliContext, text: &str) -> bool {
    match &context.environment.pager {
        // By convention, the variable contains a shell command line.
        Some(line) if context.screen.tty => run(messaging_runtime::program::shell(line), text),
        _ => false,
    }
}

/// Does the same, with `less` if `$PAGER` is not set. As in git, colours pass, and a short text is only printed.
pub(crate) fn show_coloured(context: &CliContext, text: &str) -> bool {
    let chosen = context.environment.pager.as_deref().map(messaging_runtime::program::shell);
    let Some(mut pager) = chosen.or_else(|| {
        find_trusted("less").ok().map(|less| messaging_runtime::program::command(less.as_os_str()))
    }) else {
        return false;
    };
    if std::env::var_os("LESS").is_none() {
        pager.env("LESS", "FRX");
    }
    context.screen.tty && run(pager, text)
}

/// Feeds `text` to a pager, and waits for it. Returns false if it could not be started.
pub(crate) fn run(mut pager: Command, text: &str) -> bool {
    /// A shell's statuses for a program that cannot run, and for one that is missing.
    const NOT_STARTED: [i32; 2] = [126, 127];

    let Ok(mut child) = pager.stdin(Stdio::piped()).spawn() else { return false };
    if let Some(mut stdin) = child.stdin.take() {
        // Ignore errors: a pager that quits early closes the pipe.
        let _ = stdin.write_all(text.as_bytes());
    }
    child.wait().is_ok_and(|status| status.code().is_none_or(|code| !NOT_STARTED.contains(&code)))
}
