//! Makes every command accept arguments in the forms that people type, and detects piped input that
//! a command did not read.
//! Spec: §11
//!
//! The parsers for single values are in [`messaging_core::input`]; those for dates and pasted
//! tickets are here.

pub(crate) mod address;
pub(crate) mod body;
pub(crate) mod candidates;
mod date;
pub(crate) mod item;
mod pasted;
pub(crate) mod typo;

use std::any::TypeId;
use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, Command};
use messaging_core::ids::{ChannelName, GroupName, Label, RosterPerson, SessionName, Ulid};
use messaging_core::input;
use messaging_harness::table::Harness;
use messaging_runtime::variables;

pub(crate) use date::{deadline, parse_since};
pub(crate) use pasted::{PastedInput, read_card};

/// The ids of the arguments that hold a message or a prompt.
const TEXTS: [&str; 2] = ["text", "harness_or_text"];

/// Gives every argument of `command` and its subcommands the shared parser for its type.
pub(crate) fn with_readers(command: Command) -> Command {
    command.mut_args(with_reader).mut_subcommands(with_readers)
}

fn with_reader(arg: Arg) -> Arg {
    let value_type = arg.get_value_parser().type_id();
    if value_type == TypeId::of::<RosterPerson>() {
        arg.value_parser(name::<RosterPerson>)
    } else if value_type == TypeId::of::<SessionName>() {
        arg.value_parser(parse_own_agent)
    } else if value_type == TypeId::of::<GroupName>() {
        arg.value_parser(name::<GroupName>)
    } else if value_type == TypeId::of::<Label>() {
        arg.value_parser(name::<Label>)
    } else if value_type == TypeId::of::<ChannelName>() {
        arg.value_parser(address::parse_channel_name)
    } else if value_type == TypeId::of::<Ulid>() {
        arg.value_parser(|text: &str| input::value(text).to_ascii_uppercase().parse::<Ulid>())
    } else if value_type == TypeId::of::<PathBuf>() {
        arg.value_parser(PathBufValueParser::new().map(variables::path))
    } else if arg.get_action().takes_values() {
        arg.ignore_case(true)
    } else {
        arg
    }
}

/// Parses the name of a person, an agent or a device, or an email address.
pub(crate) fn name<T: FromStr>(text: &str) -> Result<T, T::Err> {
    input::address(text).parse()
}

/// Parses the name of an agent on this device, as `api` or `me/api`.
pub(crate) fn parse_own_agent(text: &str) -> Result<SessionName, <SessionName as FromStr>::Err> {
    let text = input::address(text);
    text.strip_prefix("me/").unwrap_or(&text).parse()
}

/// Joins an option whose value is optional to the next word, if that word was meant as its value: `--wait read` becomes
/// `--wait=read`. Otherwise the word would be taken for the next argument, such as the text of a message.
pub(crate) fn with_values_joined(args: &[OsString]) -> Vec<OsString> {
    let mut joined_args: Vec<OsString> = Vec::with_capacity(args.len());
    let mut accepts_options = true;
    for arg in args {
        accepts_options &= arg != "--";
        let word = arg.to_str().filter(|word| accepts_options && !word.starts_with('-'));
        match (joined_args.last_mut(), word) {
            (Some(option), Some(word)) if is_option_value(option, word) => {
                option.push(format!("={word}"))
            }
            _ => joined_args.push(arg.clone()),
        }
    }
    joined_args
}

fn is_option_value(option: &OsString, word: &str) -> bool {
    // The last three words are invalid values, and so are durations. They are joined to the option
    // anyway, so that the error lists the valid values.
    const STAGES: [&str; 6] = ["delivered", "read", "replied", "delivery", "reply", "relayed"];
    if option == "--wait" {
        STAGES.iter().any(|stage| word.eq_ignore_ascii_case(stage))
            || input::duration(word, has_unread_input().then_some(1)).is_ok()
    } else {
        option == "--project" && Harness::parse(word).is_none()
    }
}

/// Whether a message text is a mistyped option, such as `--wiat`. After `--` every word is a text.
pub(crate) fn has_option_as_text(matches: &clap::ArgMatches, args: &[OsString]) -> bool {
    if let Some((_, inner)) = matches.subcommand() {
        return has_option_as_text(inner, args);
    }
    let texts = TEXTS.iter().filter_map(|id| matches.try_get_one::<String>(id).ok()?);
    texts.filter_map(|text| text.strip_prefix("--")).any(|name| {
        name.starts_with(|c: char| c.is_ascii_lowercase()) && !name.contains(char::is_whitespace)
    }) && !args.iter().any(|arg| arg == "--")
}

/// Makes `command` refuse a message text that starts with a dash, as it refuses any unknown option.
pub(crate) fn without_dashed_text(command: Command) -> Command {
    let forbid_hyphen_values = |arg: Arg| {
        if TEXTS.contains(&arg.get_id().as_str()) { arg.allow_hyphen_values(false) } else { arg }
    };
    command.mut_args(forbid_hyphen_values).mut_subcommands(without_dashed_text)
}

/// Whether a pipe or a file on standard input has bytes waiting. Never blocks.
pub(crate) fn has_unread_input() -> bool {
    let stdin = std::io::stdin();
    !stdin.is_terminal() && messaging_runtime::terminal::has_input()
}

/// Returns the warning for a command that people often pipe into, if it left its input unread.
///
/// It is not an error, because a command in a `while read` loop inherits the loop's input.
pub(crate) fn unread_stdin_warning(command: &str) -> Option<String> {
    let usage_hint = match command.strip_prefix("messaging ")? {
        "send" | "ask" | "task send" | "spawn" => "To add it to the text, use --stdin",
        "reply" | "dm" | "task reply" | "contact request" => "To send it, give `-` as the text",
        "chat" => "To send it, use `messaging send <to> -`",
        "api" => "To use it as the parameters, give `-` after the method",
        "init" => "To join with a ticket from it, use `--join -`",
        "config check" => "To check a file, give its name",
        _ => return None,
    };
    Some(format!("Warning: standard input was not read. {usage_hint}."))
}

#[cfg(test)]
mod tests {
    use crate::args;

    fn read(line: &str) -> Result<String, clap::Error> {
        let args: Vec<_> =
            ["messaging"].into_iter().chain(line.split(' ')).map(Into::into).collect();
        args::parse(&args).map(|cli| format!("{cli:?}"))
    }

    #[test]
    fn an_ordinary_command_line_is_read_as_the_clean_one() {
        for (typed, clean) in [
            ("send bob/cli --wait read", "send bob/cli --wait=read"),
            ("task send --wait Replied bob/cli hi", "task send --wait=replied bob/cli hi"),
            ("send bob/cli --wait hello", "send bob/cli hello --wait=delivered"),
            ("setup codex --project app", "setup codex --project=app"),
            ("setup --project codex", "setup codex --project=."),
            ("setup codex --channel #Ops --name API", "setup codex --channel ops --name api"),
            ("team invite @Carol --expires 1w", "team invite carol --expires 7d"),
            ("team claim --wait 10m", "team claim --wait 600"),
            ("team relay 127.0.0.1:8080", "team relay ws://127.0.0.1:8080/v1/connect"),
            (
                "team relay a.example --key -Cj0rQ3mYcF6kqT1xV8bZ2hLw5sA9dEoUiGp4R7tMyI",
                "team relay a.example --key=-Cj0rQ3mYcF6kqT1xV8bZ2hLw5sA9dEoUiGp4R7tMyI",
            ),
            (
                "team relay a.example --key --j0rQ3mYcF6kqT1xV8bZ2hLw5sA9dEoUiGp4R7tMyI",
                "team relay a.example --key=--j0rQ3mYcF6kqT1xV8bZ2hLw5sA9dEoUiGp4R7tMyI",
            ),
            ("invite @Bob --rendezvous OFF", "invite bob --rendezvous off"),
            ("team remove Bob", "team remove bob"),
            ("team role Bob@Desk Admin", "team role bob@desk admin"),
            ("init --relay https://relay.example/", "init --relay wss://relay.example"),
            ("--timeout 5s status", "--timeout 5 status"),
            ("daemon start --wait 1m", "daemon start --wait 60"),
            ("login status --wait 1h", "login status --wait 3600"),
            ("ask bob/cli hi --wait 0.5m", "ask bob/cli hi --wait 30"),
        ] {
            assert_eq!(read(typed).unwrap(), read(clean).unwrap(), "{typed}");
        }
    }

    #[test]
    fn an_option_or_its_value_is_never_sent_as_the_text() {
        for line in ["send bob/cli --wiat", "send bob/cli --wait 30s", "dm bob --folow"] {
            assert!(read(line).is_err(), "{line}");
        }
        for (line, text) in
            [("send bob -- --wiat", "--wiat"), ("send bob/cli --wait -- read", "read")]
        {
            assert!(read(line).unwrap().contains(&format!("text: Some({text:?})")), "{line}");
        }
    }
}
