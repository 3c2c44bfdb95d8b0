//! `messaging completions`.
//! Spec: §11

use clap::ValueEnum;

use crate::fault::Fault;
use crate::render::Report;
use crate::shell_completion;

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
pub(crate) struct Completions {
    /// Shell to print the script for
    #[arg(value_name = "SHELL")]
    shell: Shell,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
    Powershell,
    Elvish,
}

impl Completions {
    pub(crate) fn run(self) -> Result<Report, Fault> {
        let name = match self.shell {
            Shell::Bash => "bash",
            Shell::Zsh => "zsh",
            Shell::Fish => "fish",
            Shell::Powershell => "powershell",
            Shell::Elvish => "elvish",
        };
        let script =
            shell_completion::script(name).and_then(|script| String::from_utf8(script).ok());
        let script = script.ok_or_else(|| {
            Fault::local(
                "unsupported shell",
                "use a shell listed in `messaging completions --help`.",
            )
        })?;
        Ok(Report::new(serde_json::json!({"shell": name, "script": script}), script))
    }
}
