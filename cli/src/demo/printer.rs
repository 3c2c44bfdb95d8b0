//! The demo's output: step by step for a person, or one JSON document at the end.
//! Spec: §11

use std::convert::Infallible;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use messaging_runtime::program::quoted;
use tokio::sync::Notify;

use crate::context::CliContext;
use crate::terminal::render::wrap_with_prefix;
use crate::terminal::screen::{OutputSettings, TextStyle};

const LONGEST_SILENCE: Duration = Duration::from_secs(7);

/// The demo's narrator. It prints nothing in JSON mode.
#[derive(Clone)]
pub(super) struct DemoPrinter<'a> {
    context: &'a CliContext,
    pause: Duration,
    step: u32,
    printed: Arc<Notify>,
}

impl<'a> DemoPrinter<'a> {
    pub(super) fn new(context: &'a CliContext, pause: Duration) -> Self {
        Self { context, pause, step: 0, printed: Arc::default() }
    }

    /// Returns a future that says what the demo waits for, whenever nothing was printed for a while.
    pub(super) fn print_when_silent(
        &self,
        reason: &'static str,
    ) -> impl Future<Output = Infallible> + use<'a> {
        let printer = self.clone();
        async move {
            loop {
                if tokio::time::timeout(LONGEST_SILENCE, printer.printed.notified()).await.is_err()
                {
                    printer.print_fact("waiting", reason);
                }
            }
        }
    }

    /// Begins the next step.
    pub(super) async fn begin_step(&mut self, title: &str) {
        if self.step > 0 {
            self.end_step().await;
        }
        self.step += 1;
        let title = self.context.screen.paint(TextStyle::Strong, title);
        self.print(&format!("\n{}. {title}\n", self.step));
    }

    /// Pauses for the reader. A signal that arrived during a command ends the demo here.
    pub(super) async fn end_step(&self) {
        tokio::time::sleep(self.pause).await;
    }

    /// Prints a named value under the current step.
    pub(super) fn print_fact(&self, name: &str, value: impl std::fmt::Display) {
        self.print(&format_fact(&self.context.screen, name, &value.to_string()));
    }

    /// Prints a command, as if it were typed.
    pub(super) fn print_command(&self, program: &str, args: &[&str], comment: Option<&str>) {
        let screen = &self.context.screen;
        let quoted_args: Vec<_> = args.iter().map(|word| quoted(word)).collect();
        let command =
            screen.paint(TextStyle::Strong, &format!("$ {program} {}", quoted_args.join(" ")));
        let comment = comment.map(|text| screen.paint(TextStyle::Dim, &format!("    # {text}")));
        self.print_line(&(command + &comment.unwrap_or_default()));
    }

    pub(super) fn print_line(&self, text: &str) {
        self.print(&format!("{text}\n"));
    }

    fn print(&self, text: &str) {
        self.printed.notify_one();
        if !self.context.globals.json {
            let mut stdout = std::io::stdout();
            // Ignore a closed stdout, so that the demo still finishes cleanly.
            let _ = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
        }
    }
}

/// Renders a name with its value beside it, wrapped as needed.
fn format_fact(screen: &OutputSettings, name: &str, value: &str) -> String {
    let margin = " ".repeat(19);
    let mut out = String::new();
    for (at, row) in wrap_with_prefix(screen.columns(), &margin, &margin, value).iter().enumerate()
    {
        let name = if at == 0 { name } else { "" };
        let name = screen.paint(TextStyle::Dim, &format!("{name:<14}"));
        out += &format!("   {name}  {}\n", row.get(margin.len()..).unwrap_or_default());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_stays_beside_its_name() {
        let text = format_fact(
            &OutputSettings { width: 40, ..OutputSettings::terminal() },
            "text",
            "one two three four five",
        );
        assert_eq!(text, "   text            one two three four\n                   five\n");
        let text = format_fact(&OutputSettings::pipe(), "text", &"long ".repeat(40));
        assert_eq!(text.lines().count(), 1);
    }
}
