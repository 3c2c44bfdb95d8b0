//! Shows long text through the person's pager.
//! Spec: §11

use std::io::Write as _;
use std::process::Stdio;

use crate::context::CliContext;

/// Shows `text` through `$PAGER` on a terminal. Returns false if there is no pager, so the caller
/// must print the text.
pub(crate) fn show(context: &CliContext, text: &str) -> bool {
    if !context.screen.tty {
        return false;
    }
    let Some(pager) = &context.environment.pager else { return false };
    // By convention, the variable contains a shell command line.
    let started = messaging_runtime::program::shell(pager).stdin(Stdio::piped()).spawn();
    let Ok(mut child) = started else { return false };
    if let Some(mut stdin) = child.stdin.take() {
        // Ignore errors: a pager that quits early closes the pipe.
        let _ = stdin.write_all(text.as_bytes());
    }
    child.wait().is_ok()
}
