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
    let mut candidate_list: Vec<_> = candidates.into_iter().collect();
    if candidate_list.len() <= 1 {
        let not_found_error = || {
            CliError::new(Code::NotFound, none.to_owned()).with_remedy("see `messaging status`.")
        };
        return candidate_list.pop().map(|(name, _)| name).ok_or_else(not_found_error);
    }

    let ambiguity_message = format!("there are {} to choose from", candidate_list.len());
    if !std::io::stdin().is_terminal() {
        let names =
            candidate_list.iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>().join(", ");
        return Err(CliError::usage(ambiguity_message, format!("name one of {names}.")));
    }
    for (name, about) in &candidate_list {
        // Ignore a closed stderr.
        let _ = writeln!(std::io::stderr(), "  messaging {verb} {name}  # {}", one_line(about, 60));
    }
    Err(CliError::usage(ambiguity_message, "run one of those commands."))
}
