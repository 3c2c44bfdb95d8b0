//! `messaging tau expose` and `auto-reply`: the agents and commands that answer contacts.

use std::path::Path;

use clap::ArgGroup;
use messaging_core::ids::SessionName;
use messaging_core::input;
use messaging_core::peer_text::one_line;
use messaging_runtime::command::{self, CommandRunError};
use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::program::{is_executable, on_path};
use messaging_tau::{Address, Sub};
use messaging_tau_hub::settings::ExposedSubTau;
use serde_json::json;

use super::{open, parse_address};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, safe_line};

const COMMAND_RISK: &str = "Their text is its input, and its output goes back without your review. Use a command that has no tools.";

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("answerer").args(["session", "off", "argv"]).requires("sub"))]
pub(crate) struct TauExposeArgs {
    /// Name of the sub-tau [default: list all]
    #[arg(value_name = "SUB", requires = "answerer")]
    sub: Option<String>,
    /// Give its messages to this agent
    #[arg(long, value_name = "NAME")]
    session: Option<SessionName>,
    /// Ask the agent's host to wake it
    #[arg(long, requires = "session", conflicts_with_all = ["off", "argv"])]
    wake: bool,
    /// Remove the sub-tau
    #[arg(long)]
    off: bool,
    /// Expose it only to this contact (repeatable) [default: all contacts]
    #[arg(
        long,
        value_name = "ADDRESS",
        value_delimiter = ',',
        requires = "sub",
        conflicts_with = "off"
    )]
    to: Vec<String>,
    /// Answer its messages with this command; the program's path must be absolute
    #[arg(value_name = "COMMAND", last = true)]
    argv: Vec<String>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub(crate) struct TauAutoReplyArgs {
    /// Stop answering automatically
    #[arg(long)]
    off: bool,
    /// Command that answers; the program's path must be absolute
    #[arg(value_name = "COMMAND", last = true)]
    argv: Vec<String>,
}

impl TauExposeArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let Some(name) = self.sub.as_deref().map(parse_sub_name).transpose()? else {
            return Ok(exposed_table(context, &node.settings()?.exposed));
        };

        let to = self.to.iter().map(|text| parse_address(text)).collect::<Result<Vec<_>, _>>()?;
        let exposed_sub = ExposedSubTau {
            sub: name.clone(),
            session: self.session,
            wake: self.wake,
            confirmed: true,
            argv: check_command(context, self.argv)?,
            to,
        };

        let audience_text = describe_audience(&exposed_sub.to);
        let sub = &exposed_sub.sub;
        let sentence = match (&exposed_sub.session, &exposed_sub.argv) {
            (Some(agent), _) => Some(format!(
                "Give messages from {audience_text} for /{sub} to the agent {agent}. Each of them can then put text before that agent. \
                 It has all its tools, and its replies leave without your seeing them."
            )),
            (None, argv) => argv.as_ref().map(|argv| {
                format!(
                    "Answer messages from {audience_text} for /{sub} with `{}`. {COMMAND_RISK}",
                    safe_line(&argv.join(" "))
                )
            }),
        };
        if let Some(sentence) = &sentence
            && !context.confirm(sentence).await?
        {
            return Ok(CliOutput::declined());
        }

        let settings = node.change_settings(|settings| {
            settings.exposed.retain(|old| old.sub != name);
            settings.exposed.extend(sentence.map(|_| exposed_sub));
            settings.exposed.sort_by(|a, b| a.sub.cmp(&b.sub));
            Ok(())
        })?;
        Ok(exposed_table(context, &settings.exposed))
    }
}

impl TauAutoReplyArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = open(context)?;
        let argv = check_command(context, self.argv)?;
        let shown = argv.as_ref().map(|argv| safe_line(&argv.join(" ")));
        if let Some(shown) = &shown
            && !context
                .confirm(&format!("Answer every contact's messages with `{shown}`. {COMMAND_RISK}"))
                .await?
        {
            return Ok(CliOutput::declined());
        }
        let settings = node.change_settings(|settings| {
            settings.auto_reply_command.clone_from(&argv);
            Ok(())
        })?;
        let text = shown.map_or_else(
            || "no command answers\n".to_owned(),
            |shown| format!("`{shown}` answers\n"),
        );
        let report = CliOutput::new(json!({"argv": argv}), text);
        Ok(if settings.auto_reply || self.off {
            report
        } else {
            report.with_note("No command runs until `messaging tau set auto_reply true`.")
        })
    }
}

/// Parses the name of a sub-tau (the `SUB` in `ADDRESS/SUB`) from user input.
pub(super) fn parse_sub_name(text: &str) -> Result<Sub, CliError> {
    Sub::parse(&input::value(text).trim_start_matches('/').to_ascii_lowercase()).map_err(|rule| {
        CliError::usage(
            format!("invalid sub-tau \"{}\"", one_line(text, 40)),
            format!("choose another: {rule}."),
        )
    })
}

/// Checks a command's program by the hub's rules. Returns `None` for an empty command.
fn check_command(context: &CliContext, argv: Vec<String>) -> Result<Option<Vec<String>>, CliError> {
    let Some(program) = argv.first() else { return Ok(None) };
    let path = Path::new(program);
    let displayed_program = one_line(program, 200);
    match command::check_program(path) {
        Ok(()) if is_executable(path) => Ok(Some(argv)),
        Err(CommandRunError::Unsafe) => Err(CliError::usage(
            format!("{displayed_program} is not a file that only you or root can change"),
            "choose another program, or run chmod go-w on it.",
        )),
        _ if path.is_absolute() => {
            path.metadata().with_path("run", path).map_err(CliError::path_argument)?;
            Err(CliError::usage(
                format!("{displayed_program} is not executable"),
                "check the path.",
            ))
        }
        _ => {
            let found =
                context.environment.path.as_deref().and_then(|folders| on_path(folders, program));
            let remedy = found.map_or_else(
                || "use its full path.".to_owned(),
                |found| format!("use {}.", found.display()),
            );
            Err(CliError::usage(
                format!("the program's path \"{displayed_program}\" is not absolute"),
                remedy,
            ))
        }
    }
}

fn describe_audience(to: &[Address]) -> String {
    if to.is_empty() {
        "all contacts".to_owned()
    } else {
        to.iter().map(Address::as_str).collect::<Vec<_>>().join(", ")
    }
}

fn exposed_table(context: &CliContext, exposed: &[ExposedSubTau]) -> CliOutput {
    let mut table = OutputTable::new(&["SUB", "FOR", "ANSWERED BY"], "No public sub-taus.");
    for one in exposed {
        let responder = one.session.as_ref().map_or_else(
            || one.argv.clone().unwrap_or_default().join(" "),
            |agent| {
                if one.confirmed {
                    format!("me/{agent}")
                } else {
                    format!("you, until you expose me/{agent} again")
                }
            },
        );
        table.add_row([
            TableCell::id(&one.sub),
            TableCell::new(describe_audience(&one.to)),
            TableCell::new(responder),
        ]);
    }
    CliOutput::new(json!({"exposed": exposed}), table.render(&context.screen))
}
