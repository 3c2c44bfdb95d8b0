//! The properties of stdout: a terminal with a width and optional colour, or a pipe.
//! Spec: §11

use std::io::IsTerminal;

use messaging_actions::text::wrap_prose;
use messaging_actions::wording;
use messaging_core::peer_text::FenceKind;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_runtime::terminal;

use crate::invocation::environment::CliEnvironment;
use crate::invocation::globals::{ColorMode, GlobalArgs};
use crate::terminal::untrusted::UntrustedTextFences;

/// The default width, if the terminal reports none.
const WIDTH: usize = 80;

/// The maximum width of help text, because longer lines are hard to read.
const HELP_WIDTH: usize = 100;

/// Returns the width for help text.
pub(crate) fn help_width() -> usize {
    size().map_or(HELP_WIDTH, |(width, _)| width.clamp(40, HELP_WIDTH))
}

/// Returns the columns and rows of stdout's terminal, or `None` for a pipe or an unknown size.
pub(crate) fn size() -> Option<(usize, usize)> {
    terminal::size(&std::io::stdout())
}

/// Returns the columns and rows of stderr's terminal, where prompts appear, or `None` if there is
/// none or its size is unknown.
pub(crate) fn prompt_terminal_size() -> Option<(usize, usize)> {
    terminal::size(&std::io::stderr())
}

/// Returns the width of the terminal where prompts appear.
pub(crate) fn prompt_terminal_width() -> usize {
    prompt_terminal_size().map_or(WIDTH, |(width, _)| width)
}

/// Wraps prose for standard error. A pipe gets it as it is.
pub(crate) fn wrap_for_stderr(prose: &str) -> String {
    match prompt_terminal_size() {
        Some((columns, _)) => wrap_prose(columns, prose),
        None => prose.to_owned(),
    }
}

/// The output settings of a command.
#[derive(Clone, Debug)]
pub(crate) struct OutputSettings {
    /// Whether the output is a terminal.
    pub(crate) tty: bool,
    /// The terminal's width in columns.
    pub(crate) width: usize,
    /// Whether to colour.
    pub(crate) color: bool,
    /// Whether a table on a pipe has a header.
    pub(crate) header: bool,
    /// The reference time for relative times.
    pub(crate) now: Ms,
    /// The fences around untrusted text, if a model reads the output.
    pub(crate) fences: Option<UntrustedTextFences>,
}

/// A text style. A style is never the only way that a meaning is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TextStyle {
    /// No styling.
    Plain,
    /// Less important.
    Dim,
    /// More important.
    Strong,
    /// A healthy state.
    Good,
    /// A warning.
    Warn,
    /// An error.
    Bad,
    /// A person's name, with the index of their colour.
    Person(usize),
}

impl OutputSettings {
    /// Wraps our own prose between words, if it goes to a terminal.
    pub(crate) fn wrap(&self, prose: &str) -> String {
        if self.tty { wrap_prose(self.columns(), prose) } else { prose.to_owned() }
    }

    /// Names one of the person's agents. A pipe gets the whole address.
    pub(crate) fn format_own_agent(&self, name: impl std::fmt::Display) -> String {
        format!("{}{name}", if self.tty { "" } else { "me/" })
    }

    /// Names the state of an agent that has ended. A pipe gets the word of the JSON.
    pub(crate) const fn ended_state_label(&self) -> &'static str {
        if self.tty { "ended" } else { "kept" }
    }

    /// Names a delivery stage. A pipe gets the word of the JSON.
    pub(crate) const fn stage_label(&self, stage: Stage) -> &'static str {
        if self.tty { wording::stage_label(stage) } else { stage.as_str() }
    }

    /// Detects the properties of stdout.
    pub(crate) fn detect(globals: &GlobalArgs, environment: &CliEnvironment) -> Self {
        let tty = std::io::stdout().is_terminal();
        let width = size().map_or(WIDTH, |(width, _)| width);
        let supports_ansi = tty && terminal::enable_escapes();
        let color = match globals.color {
            ColorMode::Always => true,
            ColorMode::Never => false,
            ColorMode::Auto => {
                environment.force_color
                    || (supports_ansi && !environment.no_color && !environment.dumb)
            }
        };
        let now = messaging_runtime::clock::wall();
        Self { tty, width, color, header: globals.header, now, fences: None }
    }

    /// Returns the screen for a model. Some harnesses give commands a terminal, which counts as a
    /// pipe with headers, because a truncated line could lose the end of its fence.
    pub(crate) fn for_model(&self) -> Self {
        let show_header = self.header || self.tty;
        Self {
            tty: false,
            color: false,
            header: show_header,
            fences: Some(UntrustedTextFences::default()),
            ..*self
        }
    }

    /// Fences a peer's text if a model reads it.
    pub(crate) fn fence_for_model(&self, text: &str, from: &str, kind: FenceKind) -> String {
        match &self.fences {
            Some(fences) if !text.is_empty() => fences.wrap(text, from, kind, None),
            _ => text.to_owned(),
        }
    }

    /// Returns the screen for prompts on stderr, which has no colour.
    pub(crate) fn for_questions() -> Self {
        let tty = std::io::stderr().is_terminal();
        let now = messaging_runtime::clock::wall();
        Self { tty, width: prompt_terminal_width(), color: false, header: false, now, fences: None }
    }

    /// Returns the maximum row width: the terminal's, or unlimited in a pipe.
    pub(crate) fn columns(&self) -> usize {
        if self.tty { self.width } else { usize::MAX }
    }

    /// Applies a style to `text`.
    pub(crate) fn paint(&self, style: TextStyle, text: &str) -> String {
        let ansi_code = match style {
            TextStyle::Plain => return text.to_owned(),
            TextStyle::Dim => "2",
            TextStyle::Strong => "1",
            TextStyle::Good => "32",
            TextStyle::Warn => "33",
            TextStyle::Bad => "31",
            TextStyle::Person(colour) => {
                ["1;36", "1;35", "1;34", "1;33", "1;95", "1;91"].get(colour).unwrap_or(&"1")
            }
        };
        if self.color && !text.is_empty() {
            format!("\u{1b}[{ansi_code}m{text}\u{1b}[0m")
        } else {
            text.to_owned()
        }
    }
}

#[cfg(test)]
impl OutputSettings {
    /// A terminal of 80 columns without colour, at a fixed time.
    pub(crate) fn terminal() -> Self {
        Self {
            tty: true,
            width: 80,
            color: false,
            header: false,
            now: Ms(1_800_000_000_000),
            fences: None,
        }
    }

    /// A pipe.
    pub(crate) fn pipe() -> Self {
        Self { tty: false, ..Self::terminal() }
    }
}
