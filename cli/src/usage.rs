//! Reports usage errors in the same format as other failures.
//! Spec: §11

use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::io::Write as _;
use std::num::ParseIntError;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use messaging_core::code::Failure;

use crate::agents::workers::launch::STRAY_WORD_REMEDY;
use crate::args;
use crate::error::{CliError, ErrorFormat};
use crate::exit::CliExitCode;
use crate::input::typo::{is_name, quote_if_name, suggest_command, visible_subcommands};

/// Prints help, the version, or a usage error.
pub(crate) fn print_clap_error(error: &clap::Error, args: &[OsString]) -> CliExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let _ = error.print();
            CliExitCode::Done
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let _ = error.print();
            CliExitCode::Usage
        }
        _ => {
            let fault = to_cli_error(error, args);
            let _ = std::io::stderr()
                .write_all(fault.render(ErrorFormat::for_stderr(wants_json(args))).as_bytes());
            let _ = std::io::stderr().flush();
            fault.exit
        }
    }
}

/// Whether a command line that failed to parse contains the `--json` flag.
fn wants_json(args: &[OsString]) -> bool {
    args.iter()
        .skip(1)
        .take_while(|arg| *arg != OsStr::new("--"))
        .any(|arg| arg == OsStr::new("--json"))
}

/// Converts a parser error to a failure. Input is echoed only if it looks like a name, so that a
/// misplaced ticket never appears in an error.
pub(crate) fn to_cli_error(error: &clap::Error, args: &[OsString]) -> CliError {
    let context_string = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        // The last suggestion is the closest match.
        Some(ContextValue::Strings(texts)) => texts.last().map(String::as_str),
        _ => None,
    };
    let command = command_name_from_args(args);
    let argument = context_string(ContextKind::InvalidArg).unwrap_or_default();

    if error.kind() == ErrorKind::InvalidSubcommand {
        let typed = context_string(ContextKind::InvalidSubcommand).unwrap_or_default();
        return unknown_command_error(&command, typed);
    }

    let message = match error.kind() {
        ErrorKind::UnknownArgument if argument.starts_with('-') => {
            quote_if_name("there is no option", argument.split('=').next().unwrap_or_default())
        }
        ErrorKind::UnknownArgument => "too many arguments".to_owned(),
        ErrorKind::MissingRequiredArgument => match error.get(ContextKind::InvalidArg) {
            Some(ContextValue::Strings(names)) => describe_missing(names),
            _ => "an argument is missing".to_owned(),
        },
        ErrorKind::MissingSubcommand => "a subcommand is required".to_owned(),
        ErrorKind::ArgumentConflict => format!("{argument} cannot be used with the other options"),
        ErrorKind::TooManyValues => format!("{argument} has too many values"),
        ErrorKind::TooFewValues | ErrorKind::WrongNumberOfValues | ErrorKind::NoEquals => {
            format!("{argument} has too few values")
        }
        ErrorKind::InvalidUtf8 => "an argument is not UTF-8".to_owned(),
        _ if argument.is_empty() => "invalid command line".to_owned(),
        _ => {
            let expected_suffix =
                expected_format(error).map(|due| format!(": expected {due}")).unwrap_or_default();
            format!("invalid value for {argument}{expected_suffix}")
        }
    };

    let suggested = [ContextKind::SuggestedArg, ContextKind::SuggestedValue]
        .into_iter()
        .find_map(context_string);
    let allowed_values = match error.get(ContextKind::ValidValue) {
        Some(ContextValue::Strings(values)) if !values.is_empty() => Some(values.join(", ")),
        _ => None,
    };
    let remedy = match (suggested, allowed_values) {
        (Some(name), _) => format!("did you mean `{name}`? See `{command} --help`."),
        (None, Some(values)) => format!("use one of {values}."),
        (None, None)
            if error.kind() == ErrorKind::UnknownArgument && command.ends_with("team join") =>
        {
            "give the ticket on standard input, not as an argument.".to_owned()
        }
        (None, None)
            if error.kind() == ErrorKind::UnknownArgument && command == "messaging spawn" =>
        {
            STRAY_WORD_REMEDY.to_owned()
        }
        (None, None)
            if is_unquoted_text(error.kind(), argument, &command)
                && !["messaging search", "messaging why"].contains(&command.as_str())
                && std::path::Path::new(argument).is_file() =>
        {
            "to attach a file, put --file before its name.".to_owned()
        }
        (None, None) if is_unquoted_text(error.kind(), argument, &command) => {
            let example = example(&command).map(|example| format!(", as in `{example}`"));
            format!("put the text in quotes{}.", example.unwrap_or_default())
        }
        (None, None) if error.kind() == ErrorKind::MissingRequiredArgument => {
            let example = example(&command).map(|example| format!("for example, `{example}`; "));
            let channel_quoting_hint = if command == "messaging send" {
                " Quote a channel, as in '#ops': a shell drops a bare # and what follows."
            } else {
                ""
            };
            format!("{}see `{command} --help`.{channel_quoting_hint}", example.unwrap_or_default())
        }
        (None, None)
            if error.kind() == ErrorKind::UnknownArgument
                && is_name(argument)
                && !argument.starts_with('-')
                && ["messaging inbox", "messaging sent", "messaging status"]
                    .contains(&&*command) =>
        {
            format!(
                "to see your messages with a person or an agent, run `messaging log {argument}`."
            )
        }
        (None, None) => format!("run `{command} --help`."),
    };
    CliError::usage(message, remedy)
}

/// Says which arguments are missing. The parser writes a choice of options as `<--a <X>|--b>`.
fn describe_missing(names: &[String]) -> String {
    match names {
        [choice] if choice.starts_with("<--") => {
            let words = choice.split(['<', '>', '|', ' ']);
            let options: Vec<_> = words.filter(|word| word.starts_with("--")).collect();
            format!("one of these options is required: {}", options.join(", "))
        }
        [name] => format!("{name} is missing"),
        _ => format!("{} are missing", names.join(" and ")),
    }
}

/// Reports a word that is no subcommand of `command`.
fn unknown_command_error(command: &str, typed: &str) -> CliError {
    let root = args::build_clap_command();
    let parent =
        command.split(' ').skip(1).try_fold(&root, clap::Command::find_subcommand).unwrap_or(&root);
    let names = visible_subcommands(parent).collect::<Vec<_>>().join(", ");

    let remedy = match (suggest_command(parent, typed), command) {
        (Some(suggestion), _) => format!("{suggestion} See `{command} --help`."),
        (None, "messaging") => "run `messaging --help`.".to_owned(),
        (None, "messaging agents" | "messaging contact") if is_name(typed) => {
            format!(
                "to list that person's agents, run `messaging contact list {typed}`. Otherwise use one of {names}."
            )
        }
        (None, "messaging people") if is_name(typed) => {
            format!(
                "to see that person, run `messaging people show {typed}`. Otherwise use one of {names}."
            )
        }
        (None, _) => format!("use one of {names}."),
    };
    CliError::usage(quote_if_name("there is no command", typed), remedy)
}

/// Whether the error is probably an unquoted text, whose words after the first became extra
/// arguments.
fn is_unquoted_text(kind: ErrorKind, argument: &str, command: &str) -> bool {
    kind == ErrorKind::UnknownArgument
        && !argument.starts_with('-')
        && ["send", "dm", "ask", "search", "why", "handoff"]
            .contains(&command.trim_start_matches("messaging "))
}

/// Returns the expected format of an invalid argument, from its parser's error. It never includes
/// the value.
fn expected_format(error: &clap::Error) -> Option<String> {
    let source = error.source()?;
    if let Some(failure) = source.downcast_ref::<Failure>() {
        return describe_name_format(failure.at).map(str::to_owned);
    }
    if source.is::<ParseIntError>() {
        return Some("a number".to_owned());
    }
    let text = source.to_string();
    Some(match text.split_once(" is not in ") {
        Some((_, range)) => format!("a number from {}", range.replace("..=", " to ")),
        None => text,
    })
}

/// Describes the valid format of a name or an id, given its type name.
fn describe_name_format(of: &str) -> Option<&'static str> {
    Some(match of {
        "RosterPerson" | "PersonId" => {
            "up to 32 letters, digits and dashes, starting with a letter"
        }
        "Label" => "up to 32 letters, digits and dashes",
        "SessionName" | "GroupName" => "up to 64 letters, digits, dots, dashes and underscores",
        "TeamName" => "1 to 64 characters",
        "ulid" | "ulid length" | "ulid time" => "a full id of 26 characters",
        _ => return None,
    })
}

/// Returns the first of a command's examples that is a plain `messaging` command line.
fn example(command: &str) -> Option<String> {
    let root = args::build_clap_command();
    let mut subcommand_names = command.split(' ').skip(1);
    let subcommand =
        subcommand_names.try_fold(&root, |command, name| command.find_subcommand(name))?;
    let help = subcommand.get_after_help()?.to_string();
    let line = help.lines().map(str::trim).find(|line| line.starts_with("messaging "));
    line.map(str::to_owned)
}

/// Returns the full name of the command and subcommands that the arguments name.
pub(crate) fn command_name_from_args(args: &[OsString]) -> String {
    let root = args::build_clap_command();
    let mut command = &root;
    let mut name = String::from("messaging");
    for word in args.iter().skip(1).filter_map(|arg| arg.to_str()) {
        match command.find_subcommand(word) {
            Some(found) => {
                command = found;
                name += &format!(" {}", found.get_name());
            }
            // A word before the first command may be an option's value.
            None if word.starts_with('-') || std::ptr::eq(command, &root) => {}
            None => break,
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(line: &str, message: &str, remedy: &str) {
        let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let error = args::parse(&args).map(|_| ()).unwrap_err();
        let fault = to_cli_error(&error, &args);
        assert_eq!((&*fault.message, &*fault.remedy), (message, remedy), "{line}");
        assert_eq!(fault.exit, CliExitCode::Usage);
    }

    #[test]
    fn the_nearest_name_is_suggested() {
        check(
            "messaging sned bob",
            "there is no command `sned`",
            "did you mean `send`? See `messaging --help`.",
        );
        check(
            "messaging inbox --jsno",
            "there is no option `--jsno`",
            "did you mean `--json`? See `messaging inbox --help`.",
        );
        check(
            "messaging team lisst",
            "there is no command `lisst`",
            "did you mean `list`? See `messaging team --help`.",
        );
        check(
            "messaging inbox --color blue",
            "invalid value for --color <WHEN>",
            "use one of auto, always, never.",
        );
    }

    #[test]
    fn usage_error_names_the_missing_arguments() {
        check(
            "messaging send",
            "<TO> is missing",
            "for example, `messaging send bob/api \"The build is green again.\"`; see `messaging send --help`. Quote \
             a channel, as in '#ops': a shell drops a bare # and what follows.",
        );
        check(
            "messaging team create --person ada",
            "--relay <URL> and --name <TEAM> are missing",
            "for example, `messaging team create --relay wss://relay.example/v1/connect --name garden --person \
             alice`; see `messaging team create --help`.",
        );
    }

    #[test]
    fn unquoted_text_error_suggests_quotes() {
        check(
            "messaging dm bob hello there",
            "too many arguments",
            "put the text in quotes, as in `messaging dm bob \"Lunch?\"`.",
        );
        check("messaging version bob", "too many arguments", "run `messaging version --help`.");
    }

    #[test]
    fn a_misplaced_person_gets_the_exact_command() {
        for command in ["agents", "contact", "people", "inbox", "sent", "status"] {
            let args = ["messaging", command, "bob"].map(OsString::from);
            let fault = to_cli_error(&args::parse(&args).map(|_| ()).unwrap_err(), &args);

            let advised: Vec<_> =
                fault.remedy.split('`').nth(1).unwrap().split(' ').map(OsString::from).collect();
            assert!(
                advised.ends_with(&["bob".into()]) && args::parse(&advised).is_ok(),
                "{fault:?}"
            );
        }
    }

    #[test]
    fn misplaced_harness_option_error_names_the_double_dash() {
        for line in ["claude --allowedTools Bash Fix", "claude --effort=low Fix", "--oss codex Fix"]
        {
            check(&format!("messaging spawn {line}"), "too many arguments", STRAY_WORD_REMEDY);
        }
    }

    #[test]
    fn invalid_value_error_states_the_expected_form() {
        for (line, argument, due) in [
            ("inbox -n 0", "--limit <N>", "a number from 1 to 200"),
            ("inbox -n x", "--limit <N>", "a number"),
            (
                "team invite 7up",
                "<PERSON>",
                "up to 32 letters, digits and dashes, starting with a letter",
            ),
            (
                "team create --relay http://a --name t --person ada",
                "--relay <URL>",
                "an address with wss:// or https://; ws:// and http:// work only for localhost",
            ),
            ("request once 2", "<ID>", "an id, or the last four or more characters of one"),
            ("team revoke 2", "<INVITE>", "a full id of 26 characters"),
        ] {
            let args: Vec<OsString> =
                ["messaging"].into_iter().chain(line.split(' ')).map(OsString::from).collect();
            let fault = to_cli_error(&args::parse(&args).map(|_| ()).unwrap_err(), &args);
            let message = format!("invalid value for {argument}: expected {due}");
            assert_eq!(fault.message, message, "{line}");
        }
    }

    #[test]
    fn a_ticket_on_the_command_line_is_never_repeated() {
        for line in [
            "messaging team join messaging1.eyJzZWNyZXQiOiJ4In0",
            "messaging messaging1.eyJzZWNyZXQiOiJ4In0",
            "messaging team join --ticket=messaging1.eyJzZWNyZXQiOiJ4In0",
            "messaging team join --messaging1.eyJzZWNyZXQiOiJ4In0",
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let fault = to_cli_error(&args::parse(&args).map(|_| ()).unwrap_err(), &args);
            assert!(!format!("{fault:?}").contains("eyJ"), "{line}: {fault:?}");
        }
    }

    #[test]
    fn json_is_found_among_the_flags_only() {
        let args = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        assert!(wants_json(&args("messaging x --json")));
        assert!(!wants_json(&args("messaging send bob -- --json")));
    }
}
