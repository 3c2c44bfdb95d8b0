//! Asks the person to confirm the steps of a command that changes several things.
//! Spec: §11
//!
//! A line that starts with four spaces explains the step before it.

use messaging_actions::text::wrap_prose;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

const EXPLANATION_INDENT: &str = "    ";

/// Marks a line as the explanation of the step before it.
pub(crate) fn explanation(text: &str) -> String {
    format!("{EXPLANATION_INDENT}{text}")
}

/// Returns the output of `--explain`.
pub(crate) fn explain(context: &CliContext, steps: &[String]) -> CliOutput {
    let text =
        if steps.is_empty() { "Nothing would be changed.\n".to_owned() } else { render(steps) };
    CliOutput::new(
        json!({"done": false, "plan": steps}),
        wrap_prose(context.screen.columns(), &text),
    )
}

/// Shows the whole plan and asks for confirmation.
pub(crate) async fn confirm(context: &CliContext, steps: &[String]) -> Result<bool, CliError> {
    ask(context, &render(steps)).await
}

/// Like [`confirm`], but a terminal gets only the steps, and the `command` that explains them.
pub(crate) async fn confirm_briefly(
    context: &CliContext,
    steps: &[String],
    command: &str,
) -> Result<bool, CliError> {
    let brief: Vec<_> =
        steps.iter().filter(|line| !line.starts_with(EXPLANATION_INDENT)).cloned().collect();
    if context.globals.yes || !prompt::can_ask() || brief.len() == steps.len() {
        return confirm(context, steps).await;
    }
    ask(
        context,
        &format!(
            "{}For the files and the details, add --explain to `{command}`.\n",
            render(&brief)
        ),
    )
    .await
}

pub(crate) fn render(steps: &[String]) -> String {
    steps.iter().fold("Plan:\n".to_owned(), |plan, step| plan + "  " + step + "\n")
}

/// If standard input is a pipe that carried the ticket, asks on the terminal directly.
async fn ask(context: &CliContext, plan: &str) -> Result<bool, CliError> {
    const SENTENCE: &str = "Nothing has been changed yet.";
    if context.globals.yes {
        context.print_note(plan);
        return Ok(true);
    }
    if !context.globals.json || prompt::can_ask() {
        context.print_to_stderr(plan);
    }
    if !prompt::can_ask()
        && let Some(answer) = prompt::confirm_past_pipe(SENTENCE).await
    {
        return Ok(answer);
    }
    context.confirm(SENTENCE).await
}
