//! `messaging completions`.
//! Spec: §11

use clap::ValueEnum;

use crate::error::CliError;
use crate::help::shell_completion;
use crate::terminal::render::CliOutput;

/// Print a script that completes commands, flags, names and ids in a shell
///
/// Names and ids come from the daemon while it runs.
///
/// Examples:
///   messaging completions bash
///   messaging completions zsh
///
/// See also: messaging man
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct CompletionsArgs {
    /// Shell to print the script for
    #[arg(value_name = "SHELL")]
    shell: CompletionShell,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum CompletionShell {
    Bash,
    Zsh,
    Fish,
    Powershell,
    Elvish,
}

impl CompletionsArgs {
    pub(crate) fn run(self) -> Result<CliOutput, CliError> {
        let name = match self.shell {
            CompletionShell::Bash => "bash",
            CompletionShell::Zsh => "zsh",
            CompletionShell::Fish => "fish",
            CompletionShell::Powershell => "powershell",
            CompletionShell::Elvish => "elvish",
        };
        let script =
            shell_completion::script(name).and_then(|script| String::from_utf8(script).ok());
        let script = script.ok_or_else(|| {
            CliError::local_failure(
                "unsupported shell",
                "use a shell listed in `messaging completions --help`.",
            )
        })?;
        Ok(CliOutput::new(serde_json::json!({"shell": name, "script": script}), script))
    }
}
