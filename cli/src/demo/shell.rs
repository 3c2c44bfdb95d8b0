//! Alice's shell in the demo: runs real commands, apart from the person's own settings and harnesses.
//! Spec: §11

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use messaging_core::peer_text;
use messaging_harness::caller::RUNNER_VARIABLE;
use messaging_runtime::{exit_with_parent, program};
use serde_json::Value;

use super::processes::current_exe_command;
use super::protocol::missing_result_error;
use crate::context::CliContext;
use crate::error::CliError;

/// The variables that a command inherits on Unix. API keys and git's variables are not among them.
const INHERITED: [&str; 6] = ["COLORTERM", "LANG", "LC_ALL", "LC_CTYPE", "TERM", "TZ"];

/// How much of a command's output the person sees.
#[derive(Clone, Copy)]
pub(super) enum ShownOutput {
    All,
    /// Its result, without details or warnings, such as that a scripted harness is not set up.
    Stdout,
    Nothing,
}

/// Runs commands in the demo's folder, which is also their `HOME`.
pub(super) struct DemoShell<'a> {
    context: &'a CliContext,
    folder: PathBuf,
    home: &'static str,
}

impl<'a> DemoShell<'a> {
    pub(super) fn new(context: &'a CliContext, folder: &Path) -> Self {
        Self { context, folder: folder.to_owned(), home: "alice" }
    }

    /// Returns a shell on another of the demo's devices.
    pub(super) fn for_home(&self, home: &'static str) -> Self {
        Self { context: self.context, folder: self.folder.clone(), home }
    }

    pub(super) fn home(&self) -> &Path {
        &self.folder
    }

    /// Returns the folder in which commands run.
    pub(super) fn project_dir(&self) -> PathBuf {
        self.folder.join(if self.home == "alice" { "shop" } else { "clone" })
    }

    /// Gives this person a clone of Alice's repository.
    pub(super) fn clone_project(&self) -> io::Result<()> {
        self.run_git(&["clone", "origin.git", &self.project_dir().to_string_lossy()])
    }

    /// Returns the only folder of the commands' `PATH`, so that they cannot find a real harness.
    pub(super) fn bin_dir(&self) -> PathBuf {
        self.folder.join("bin")
    }

    /// Lets commands use git and `sh`.
    pub(super) fn link_programs(&self) -> io::Result<()> {
        // The `git` on the person's `PATH` may be a script that needs the rest of it.
        let path = self.context.environment.path.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let mut git_command = self.isolate_command(Command::new("git"));
        let exec_path = read_output(git_command.env("PATH", path).arg("--exec-path"))?;
        let git = Path::new(exec_path.trim_end()).join("git");

        read_output(Command::new("/bin/ln").args(["-s", "/bin/sh"]).arg(git).arg(self.bin_dir()))
            .map(drop)
    }

    pub(super) fn run_git(&self, args: &[&str]) -> io::Result<()> {
        read_output(self.isolate_command(Command::new("git")).args(args)).map(drop)
    }

    /// Runs `messaging`, and answers yes to every question.
    ///
    /// It blocks, so that a signal ends the demo only between commands.
    ///
    /// Errors: the command does not exit with `expected`.
    pub(super) fn run_messaging(
        &self,
        args: &[&str],
        shown: ShownOutput,
        expected: i32,
    ) -> Result<(), CliError> {
        self.capture(args, shown, expected).map(drop)
    }

    /// Runs `messaging` like [`Self::run_messaging`], and returns its JSON.
    pub(super) fn read_messaging(&self, args: &[&str]) -> Result<Value, CliError> {
        let stdout = self.capture(&[args, &["--json"]].concat(), ShownOutput::Nothing, 0)?;
        serde_json::from_slice(&stdout)
            .map_err(|error| missing_result_error(&format!("a command's JSON ({error})")))
    }

    fn capture(
        &self,
        args: &[&str],
        shown: ShownOutput,
        expected: i32,
    ) -> Result<Vec<u8>, CliError> {
        let mut command = self.messaging_command()?;
        command.args(["--yes", "--quiet", "--timeout=60"]).args(args);
        if cfg!(unix) {
            program::in_background(&mut command);
        }
        match shown {
            ShownOutput::All => command.stdout(Stdio::inherit()).stderr(std::io::stdout()),
            ShownOutput::Stdout => command.stdout(Stdio::inherit()),
            ShownOutput::Nothing => &mut command,
        };

        let cause = match command.output() {
            Ok(output) if output.status.code() == Some(expected) => return Ok(output.stdout),
            Ok(output) => format!("{} {}", output.status, String::from_utf8_lossy(&output.stderr)),
            Err(error) => error.to_string(),
        };
        let name = args.first().unwrap_or(&"");
        Err(CliError::local_failure(
            format!("the demo's `{name}` ended unexpectedly: {}", peer_text::one_line(&cause, 400)),
            "run `messaging demo --protocol`, which starts no workers.",
        ))
    }

    /// Returns the command for Alice's interface, which ends with this process.
    pub(super) fn ui_command(&self) -> Result<Command, CliError> {
        let mut command = self.messaging_command()?;
        command.env(exit_with_parent::VARIABLE, std::process::id().to_string());
        command.arg("ui").stdin(Stdio::inherit());
        Ok(command)
    }

    fn messaging_command(&self) -> Result<Command, CliError> {
        let color = if self.context.screen.color { "--color=always" } else { "--color=never" };
        let mut command = self.isolate_command(current_exe_command("messaging")?);
        command.arg("--home").arg(self.folder.join(self.home)).arg(color);
        Ok(command)
    }

    fn isolate_command(&self, mut command: Command) -> Command {
        if cfg!(unix) {
            let inherited_vars =
                std::env::vars_os().filter(|(name, _)| INHERITED.iter().any(|kept| name == kept));
            command.env_clear().envs(inherited_vars);
        }
        let path = std::env::join_paths([self.bin_dir()]);
        command.env("PATH", path.unwrap_or_else(|_| "/dev/null".into()));
        command.envs(["HOME", "TMPDIR", "USERPROFILE"].map(|name| (name, &self.folder)));
        command.env("GIT_CONFIG_NOSYSTEM", "1").env(program::AS_PERSON, "1");
        command.env(RUNNER_VARIABLE, std::process::id().to_string());

        let project = self.project_dir();
        command.current_dir(if project.is_dir() { &project } else { &self.folder });
        command
    }
}

/// Runs a command. If it fails, the error has its status and the start of its standard error.
fn read_output(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    if !output.status.success() {
        let cause = format!("{}. {}", output.status, String::from_utf8_lossy(&output.stderr));
        return Err(io::Error::other(peer_text::one_line(
            cause.trim_end_matches(['.', ' ', '\n']),
            200,
        )));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
