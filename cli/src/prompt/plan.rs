//! Asks the person to confirm the steps of a command that changes several things.
//! Spec: §11

use crate::context::CliContext;
use crate::error::CliError;
use crate::prompt;

/// Shows the plan and asks for confirmation. If standard input is a pipe that carried the ticket,
/// asks on the terminal directly.
pub(crate) async fn confirm(context: &CliContext, steps: &[String]) -> Result<bool, CliError> {
    const SENTENCE: &str = "Nothing has been changed yet.";
    let plan = steps.iter().fold("Plan:\n".to_owned(), |plan, step| plan + "  " + step + "\n");
    if context.globals.yes {
        context.print_note(&plan);
        return Ok(true);
    }
    if !context.globals.json || prompt::can_ask() {
        context.print_to_stderr(&plan);
    }
    if !prompt::can_ask()
        && let Some(answer) = prompt::confirm_past_pipe(SENTENCE).await
    {
        return Ok(answer);
    }
    context.confirm(SENTENCE).await
}
