//! Logs each git subcommand, without the arguments, which can hold a message or a URL's password.
//! Spec: §11 "Workers"

use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::Instant;

use messaging_runtime::log::diagnostics::elapsed_ms;

pub(super) fn log_command_exit(
    command: &Command,
    start: Instant,
    outcome: Result<&ExitStatus, &io::Error>,
) {
    let is_git = Path::new(command.get_program()).file_stem().is_some_and(|name| name == "git");
    tracing::debug!(
        event = if is_git { "git.ran" } else { "script.ran" },
        subcommand = if is_git { find_subcommand(command) } else { None },
        status = outcome.ok().and_then(ExitStatus::code),
        error = outcome.err().map(|error| tracing::field::display(error.kind())),
        ms = elapsed_ms(start),
    );
}

fn find_subcommand(git: &Command) -> Option<&str> {
    let mut args = git.get_args();
    loop {
        match args.next()?.to_str()? {
            "-c" | "-C" | "--git-dir" | "--work-tree" => _ = args.next(),
            option if option.starts_with('-') => {}
            subcommand => return Some(subcommand),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subcommand_is_never_an_options_value() {
        for (line, expected) in [
            ("-c http.extraHeader=secret push https://a:secret@host", Some("push")),
            ("--git-dir secret --literal-pathspecs -C secret commit -m secret", Some("commit")),
            ("-c secret --version", None),
        ] {
            assert_eq!(find_subcommand(Command::new("git").args(line.split(' '))), expected);
        }
    }
}
