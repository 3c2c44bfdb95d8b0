//! Defines the whole command line, and parses it.
//! Spec: §11

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Args as _, CommandFactory as _, FromArgMatches as _, Parser};

use crate::commands::CliCommand;
use crate::help::reference;
use crate::input;
use crate::invocation::globals::GlobalArgs;
use crate::teams::lookup::PositionalValue;
use crate::terminal::screen;

/// End-to-end encrypted messaging for coding agents and the people who run them
///
/// Start with `messaging init`. Commands talk to this device's daemon, which holds the keys, the inbox and the outbox.
///
/// To work with others, invite a colleague (`messaging invite bob`), join a team (`messaging join -`), or
/// sign in to a key directory (`messaging login relay.example`).
///
/// Exit status: 0 success, 1 failure, 2 usage error, 3 no daemon, 4 not set up, 5 refused, 6 not found, 7 try again
/// later, 8 wait timed out, 9 `doctor` found a problem.
///
/// Examples:
///   messaging init
///   messaging send bob/api "The build is green again."
///   messaging inbox
///
/// See also: messaging demo, messaging help <command>
#[derive(Debug, Parser)]
#[command(
    name = "messaging",
    version,
    propagate_version = true,
    disable_help_flag = true,
    disable_version_flag = true,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true,
    verbatim_doc_comment
)]
pub(crate) struct CliArgs {
    #[command(flatten)]
    pub(crate) globals: GlobalArgs,
    #[command(subcommand)]
    pub(crate) command: CliCommand,
    /// The command's name, as in `task send`.
    #[arg(skip)]
    pub(crate) path: String,
}

/// Builds the full clap definition, with help from the doc comments.
pub(crate) fn build_clap_command() -> clap::Command {
    let width = screen::help_width();
    crate::help::groups::with_everyday(
        reference::with_help(input::with_readers(CliArgs::command()), width),
        width,
    )
}

/// Parses a command line.
///
/// Building every command and its help costs more than parsing, so that is done only if the fast
/// parse fails.
pub(crate) fn parse(args: &[OsString]) -> Result<CliArgs, clap::Error> {
    let args = &input::with_values_joined(args);
    let matches = match input::with_readers(definition_for_args(args)).try_get_matches_from(args) {
        Ok(matches) if input::has_option_as_text(&matches, args) => {
            input::without_dashed_text(build_clap_command()).try_get_matches_from(args)?
        }
        Ok(matches) if matches.subcommand_name().is_some() => matches,
        Err(error) if error.kind() == ErrorKind::DisplayVersion => return Err(error),
        _ => build_clap_command().try_get_matches_from(args)?,
    };
    let names = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    let path = names.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    Ok(CliArgs { path, ..CliArgs::from_arg_matches(&matches)? })
}

/// Lists the positional values of a command line that parses.
pub(crate) fn positional_values(args: &[OsString]) -> Vec<PositionalValue> {
    let root = input::with_readers(definition_for_args(args));
    let Ok(matches) = root.clone().try_get_matches_from(input::with_values_joined(args)) else {
        return Vec::new();
    };
    let mut command = &root;
    let mut matches = &matches;
    while let Some((inner, inner_matches)) =
        matches.subcommand().and_then(|(name, inner)| Some((command.find_subcommand(name)?, inner)))
    {
        command = inner;
        matches = inner_matches;
    }

    let name = command.get_name();
    let starts_with_id = ["check", "diff", "discard", "log", "merge", "pr", "stop", "wait"]
        .contains(&name)
        || (name == "reply"
            && command
                .get_positionals()
                .filter(|arg| matches.contains_id(arg.get_id().as_str()))
                .count()
                > 1);
    let values_of = |arg: &clap::Arg| {
        let label =
            arg.get_value_names().into_iter().flatten().next().map_or("", |name| name.as_str());
        let may_be_id =
            starts_with_id || label.split('|').any(|part| matches!(part, "ID" | "TASK"));
        let may_be_name = !["TEXT", "QUESTION", "NOTE", "PROMPT", "REASON"]
            .iter()
            .any(|word| label.starts_with(word));
        let values = matches.get_raw(arg.get_id().as_str()).into_iter().flatten();
        values.map(move |text| PositionalValue {
            text: text.to_string_lossy().into_owned(),
            may_be_id,
            may_be_name,
        })
    };
    command.get_positionals().flat_map(values_of).collect()
}

/// Builds a clap definition with only the first command that `args` name.
///
/// Any input that it accepts parses the same with the full definition, because only the same global
/// options can precede a command.
pub(crate) fn definition_for_args(args: &[OsString]) -> clap::Command {
    let root = clap::Command::new("messaging")
        .version(env!("CARGO_PKG_VERSION"))
        .propagate_version(true)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .disable_version_flag(true);
    let root = GlobalArgs::augment_args(root);
    let mut words = args.iter().skip(1);
    let known_command =
        words.find_map(|word| CliCommand::GRAMMARS.iter().find(|(name, _)| word == name));
    let Some((name, grammar)) = known_command else { return root };
    let command = grammar(clap::Command::new(*name));
    let has_subcommands = command.has_subcommands();
    root.subcommand(command.subcommand_required(has_subcommands))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subcommand_built_alone_matches_the_full_grammar() {
        for whole in CliArgs::command().get_subcommands() {
            let name = whole.get_name();
            let args = ["messaging", "--json", name].map(OsString::from);
            let alone = definition_for_args(&args);
            let found = alone.find_subcommand(name).unwrap_or_else(|| panic!("{name}"));
            let parts = |command: &clap::Command| {
                let args = command.get_arguments().map(|arg| arg.get_id().to_string());
                let verbs = command.get_subcommands().map(|verb| verb.get_name().to_owned());
                args.chain(verbs).collect::<Vec<_>>()
            };
            assert_eq!(parts(found), parts(whole), "{name}");
        }
    }

    #[test]
    fn a_machine_whose_id_begins_like_an_option_can_be_named() {
        let id = format!("-{}", "A".repeat(42));
        for line in ["remove ID --yes", "remove --json ID", "role ID admin", "rekey ID -y"] {
            let line = format!("messaging team {}", line.replace("ID", &id));
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert!(parse(&args).is_ok(), "{line}: {:?}", parse(&args).err());
        }
    }

    #[test]
    fn a_command_is_found_behind_the_values_of_options() {
        for line in [
            "messaging --home status send bob hi",
            "messaging grant list",
            "messaging consent list",
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert!(parse(&args).is_ok(), "{line}");
        }
        for (line, kind) in [
            ("messaging", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
            ("messaging --json", ErrorKind::MissingSubcommand),
            ("messaging task", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
            ("messaging --version", ErrorKind::DisplayVersion),
            ("messaging -V", ErrorKind::DisplayVersion),
            ("messaging send --help", ErrorKind::DisplayHelp),
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(parse(&args).map(|_| ()).unwrap_err().kind(), kind, "{line}");
        }
    }
}
