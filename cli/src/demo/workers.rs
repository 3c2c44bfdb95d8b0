//! The demo of `--agents`: your own agents, and two workers.
//! Spec: §11

use super::printer::DemoPrinter;
use super::processes::DemoProcesses;
use super::shell::{DemoShell, ShownOutput};
use super::team::DemoTeam;
use super::{repository, story};
use crate::context::CliContext;
use crate::error::CliError;

/// Shows the person's own agents, and then two workers.
pub(super) async fn run(
    context: &CliContext,
    processes: &mut DemoProcesses,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    printer.print_line(
        "You are Alice, in a temporary folder. Scripts play the agents; the rest is real.",
    );
    printer.print_line("Where a command asks for confirmation, the demo answers yes.");
    let mut team = DemoTeam::start(processes).await?;
    let alice = team.alice.clone();
    printer.begin_step("Your own agents need no approval").await;
    story::ask_own_agent(&mut team, &alice, None, printer).await?;

    let shell = DemoShell::new(context, processes.path());
    match repository::create(&shell, &[repository::CLAUDE, repository::CODEX]) {
        Ok(()) => merge_two_workers(&shell, printer).await,
        Err(reason) => {
            printer.print_line(&format!("\nThe part about workers is left out: {reason}."));
            Ok(())
        }
    }
}

/// Pauses only while no worker runs, so that none writes to the folder as an interruption deletes it.
async fn merge_two_workers(
    shell: &DemoShell<'_>,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    use ShownOutput::{All, Nothing, Stdout};
    let run = |printer: &DemoPrinter<'_>, args: &[&str], comment, shown, status| {
        printer.print_command("messaging", args, comment);
        shell.run_messaging(args, shown, status)
    };

    printer.begin_step("Two workers run in parallel, each in its own git worktree").await;
    for (harness, name, prompt) in
        [("claude", "tax", "Add the tax."), ("codex", "fee", "Add the fee.")]
    {
        run(printer, &["spawn", harness, "--worktree", "--name", name, prompt], None, Stdout, 0)?;
    }
    run(printer, &["wait", "tax", "fee"], Some("both finish"), Nothing, 0)?;

    printer.begin_step("Only work that passes your tests is merged").await;
    printer.print_command("git", &repository::SET_CHECK, Some("once for each repository"));
    run(printer, &["merge", "tax"], None, All, 0)?;
    run(printer, &["check", "fee"], None, All, 1)?;
    run(printer, &["merge", "fee", "--resolve"], Some("hands the failure back"), Stdout, 0)?;
    run(printer, &["wait", "fee"], Some("the worker fixes it"), Nothing, 0)?;
    run(printer, &["merge", "fee"], None, All, 0)?;
    printer.end_step().await;
    Ok(())
}
