//! Chooses for a verb that was typed without a name.
//! Spec: §11

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _};

use messaging_core::code::Code;
use messaging_core::peer_text::one_line;

use crate::error::CliError;

/// Refuses a script, whose only candidate may be another one at its next run.
pub(crate) fn require_terminal(verb: &str) -> Result<(), CliError> {
    if std::io::stdin().is_terminal() {
        return Ok(());
    }
    Err(CliError::usage(
        format!("outside a terminal, `{verb}` needs a name or an id"),
        "see `messaging status` and `messaging workers` for them.",
    ))
}

/// Returns the only candidate. Several are listed as commands, each with its description.
///
/// Errors: `not_found` with the message `none`; usage for several.
pub(crate) fn single_candidate<T: Display>(
    verb: &str,
    none: &str,
    candidates: impl IntoIterator<Item = (T, String)>,
) -> Result<T, CliError> {
    let mut all = Vec::from_iter(candidates);
    if all.len() <= 1 {
        let missing =
            || CliError::new(Code::NotFound, none.to_owned()).next("see `messaging status`.");
        return all.pop().map(|(name, _)| name).ok_or_else(missing);
    }

    let several = format!("there are {} to choose from", all.len());
    if !std::io::stdin().is_terminal() {
        let names = Vec::from_iter(all.iter().map(|(name, _)| name.to_string())).join(", ");
        return Err(CliError::usage(several, format!("name one of {names}.")));
    }
    for (name, about) in &all {
        // Ignore a closed stderr.
        let _ = writeln!(std::io::stderr(), "  messaging {verb} {name}  # {}", one_line(about, 60));
    }
    Err(CliError::usage(several, "run one of those commands."))
}
