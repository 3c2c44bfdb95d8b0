//! Generates documentation from the help: the `--help` output, the reference page and the manual
//! pages.
//! Spec: §11

use clap::{Args as _, Command};
use messaging_actions::text::wrap_prose;

/// The marker that starts a doc comment's examples. They are shown after the options, where readers
/// expect them.
const EXAMPLES: &str = "\n\nExamples:\n";

/// Gives every command the same help: summary, usage, options, examples, see also.
///
/// The text comes from the doc comment. The part before the examples is wrapped to `width` columns
/// here, because clap's compact help (one line per option) shows only the summary.
pub(crate) fn with_help(command: Command, width: usize) -> Command {
    let command = command.mut_args(|global| global.hide_short_help(true));
    with_template(command, width, &global_options(width), false)
}

/// Names the global options, without their descriptions.
fn global_options(width: usize) -> String {
    let globals = crate::invocation::globals::GlobalArgs::augment_args(Command::new(""));
    let names = globals.get_arguments().filter_map(|arg| Some(format!("--{}", arg.get_long()?)));
    let names =
        wrap_prose(width.saturating_sub(2), &names.into_iter().collect::<Vec<_>>().join(" "));
    format!("Global options:\n  {}", names.replace('\n', "\n  "))
}

fn with_template(command: Command, width: usize, globals: &str, inherits: bool) -> Command {
    let visible_args = || {
        command.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_hide_short_help_set())
    };
    let passes_global_args = inherits || visible_args().any(clap::Arg::is_global_set);
    let has_args_section = inherits || visible_args().next().is_some() || command.has_subcommands();
    let args_section = if has_args_section { "{all-args}\n\n" } else { "" };

    let subcommand_names: Vec<String> =
        command.get_subcommands().map(|c| c.get_name().to_owned()).collect();
    let mut command = subcommand_names.into_iter().fold(command, |command, name| {
        command.mut_subcommand(name, |command| {
            with_template(command, width, globals, passes_global_args)
        })
    });

    let long_about = command.get_long_about().map(ToString::to_string).unwrap_or_default();
    let (about, examples) = long_about.split_once(EXAMPLES).unwrap_or((&long_about, ""));
    let about = split_paragraphs(about);
    let template = format!(
        "{}\n\n{{usage-heading}} {{usage}}\n\n{args_section}{globals}{{after-help}}",
        about.iter().map(|paragraph| wrap_prose(width, paragraph)).collect::<Vec<_>>().join("\n\n")
    );
    command = command.long_about(about.join("\n\n")).help_template(template).term_width(width);
    if examples.is_empty() { command } else { command.after_help(format!("Examples:\n{examples}")) }
}

/// Splits a doc comment into paragraphs, each joined into one line.
fn split_paragraphs(text: &str) -> Vec<String> {
    text.split("\n\n")
        .map(|paragraph| paragraph.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect()
}

/// Renders the manual page of a command with this full name, in roff.
pub(crate) fn render_man_page(name: &str, command: &Command, section: &str) -> Vec<u8> {
    let mut page = Vec::new();
    let named_command =
        command.clone().display_name(name.replace(' ', "-")).bin_name(name.to_owned());
    let man = clap_mangen::Man::new(named_command)
        .section(section)
        .source(concat!("messaging ", env!("CARGO_PKG_VERSION")));
    // Writing into memory cannot fail.
    let _ = man.render(&mut page);
    page
}

/// Visits a command and all its visible subcommands, each with its full name: `messaging`,
/// `messaging team`, ….
pub(crate) fn visit_commands(command: &Command, visit: &mut impl FnMut(&str, &Command)) {
    fn walk(prefix: &str, command: &Command, visit: &mut impl FnMut(&str, &Command)) {
        let name = format!("{prefix}{}", command.get_name());
        visit(&name, command);
        for child in command.get_subcommands().filter(|c| !c.is_hide_set()) {
            walk(&format!("{name} "), child, visit);
        }
    }
    walk("", command, visit);
}

/// A function that returns the clap definitions of this executable's other programs, each with its
/// manual section.
///
/// Only the manual page generator calls it, so that other commands do not pay for building them.
pub type SiblingProgramsFn = fn() -> Vec<(&'static str, clap::Command)>;

#[cfg(test)]
#[cfg(unix)]
pub(crate) mod tests {
    use super::*;
    use crate::args::{self, CliArgs};
    use crate::exit::CliExitCode;
    use clap::CommandFactory as _;
    use messaging_core::code::Code;

    const IN_SCRIPTS: &str = "
## In scripts

- Results go to standard output; notes, questions and errors to standard error. When piped, columns are tab-separated and
  times are in UTC.
- `--json` prints one document; commands that follow or watch print one per line. An error is one line on standard error,
  `{\"error\": {\"code\", \"message\", \"remedy\"}}`.
- `--yes` skips confirmation prompts. A script also needs `MESSAGING_AS_PERSON=1` for [actions that only you may take](access.md#what-a-script-may-do),
  such as writing to a person whom you have not trusted.
- `send` and `ask` are safe to repeat with the same `--key`: nothing is sent twice.

The help below lists the exit statuses. Each [error code](codes.md) maps to one status:

| Status | Codes |
|---|---|
";

    /// Renders the reference page, with the help of every command.
    fn page() -> String {
        let mut page = String::from(
            "# The command line\n\nThe help of every command, as `messaging help COMMAND` prints it, with the global \
             options listed once at the top. The tests of `messaging-cli` generate this page: \
             after changing the help, run them with `UPDATE_DOCS=1`.\n",
        );
        page += IN_SCRIPTS;
        for status in [1, 3, 4, 5, 6, 7] {
            let codes = Code::ALL.iter().filter(|code| CliExitCode::of(**code) as u8 == status);
            let codes: Vec<String> = codes.map(|code| format!("`{code}`")).collect();
            page += &format!("| {status} | {} |\n", codes.join(", "));
        }
        // Build the command as the program does, so that every subcommand has the global options.
        let mut root = with_help(CliArgs::command(), 100);
        root.build();
        visit_commands(&root, &mut |name, command| {
            let help_command = match name {
                "messaging" => {
                    crate::help::groups::with_groups(with_help(CliArgs::command(), 100), 100)
                }
                _ => command.clone(),
            };
            let help = help_command.bin_name(name.to_owned()).render_help().to_string();
            // List the global options only once, at the top of the page.
            let help = match help.split_once("Global options:\n") {
                Some((before, after)) if name != "messaging" => {
                    let (_, examples) = after.split_once("\n\n").unwrap_or_default();
                    format!("{before}{examples}")
                }
                _ => help.clone(),
            };
            let lines: Vec<&str> = help.lines().map(str::trim_end).collect();
            page += &format!("\n## {name}\n\n```text\n{}\n```\n", lines.join("\n").trim());
        });
        page
    }

    #[test]
    fn cli_reference_page_matches_the_help_output() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, page()).unwrap();
        }
        let page_on_disk = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            page_on_disk == page(),
            "docs/reference/cli.md is stale: run `cargo xtask gen --all` and read the difference"
        );
    }

    #[test]
    fn every_command_has_a_summary_two_examples_and_a_see_also() {
        visit_commands(&args::build_clap_command(), &mut |name, command| {
            let summary = command.get_about().map(ToString::to_string).unwrap_or_default();
            assert!(
                !summary.is_empty() && !summary.ends_with('.') && !summary.contains('\n'),
                "{name}: {summary}"
            );
            let after_help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            let examples = after_help
                .lines()
                .filter(|line| line.trim_start().starts_with("messaging "))
                .count();
            let piped_example_count =
                after_help.lines().filter(|line| line.contains("| messaging ")).count();
            assert!(examples + piped_example_count >= 2, "{name} has {examples} examples");
            assert!(after_help.contains("\nSee also: "), "{name}");
        });
    }

    #[test]
    fn every_example_is_a_command_that_is_understood() {
        visit_commands(&args::build_clap_command(), &mut |name, command| {
            let after_help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            for line in
                after_help.lines().map(str::trim).filter(|line| line.starts_with("messaging "))
            {
                let line =
                    line.split(" < ").next().unwrap_or(line).split(" | ").next().unwrap_or(line);
                let args = words(line);
                let parsed = args::parse(&args).map(|_| ());
                let ok = parsed.as_ref().map_or_else(|error| !error.use_stderr(), |()| true);
                assert!(ok, "{name}: {line}: {parsed:?}");
            }
        });
    }

    /// Splits at spaces outside of quotes.
    pub(crate) fn words(line: &str) -> Vec<std::ffi::OsString> {
        let mut words = vec![String::new()];
        let mut quote = None;
        for c in line.chars() {
            match (c, quote) {
                (c, Some(open)) if c == open => quote = None,
                ('"' | '\'', None) => quote = Some(c),
                (' ', None) => words.push(String::new()),
                _ => words.last_mut().unwrap().push(c),
            }
        }
        words.into_iter().map(Into::into).collect()
    }

    #[test]
    fn manual_pages_are_made_of_every_command() {
        visit_commands(&args::build_clap_command(), &mut |name, command| {
            let page = String::from_utf8(render_man_page(name, command, "1")).unwrap();
            let synopsis = format!(".SH SYNOPSIS\n\\fB{}\\fR ", name.replace('-', "\\-"));
            assert!(page.contains(&synopsis) && page.contains(".SH NAME"), "{name}");
        });
    }
}
