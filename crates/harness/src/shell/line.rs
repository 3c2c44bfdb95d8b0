//! Splits a shell line into commands and words, without running or expanding anything.
//! Spec: §11 "Collisions", §11 "Answers"
//!
//! Libraries such as `shlex` split only the words of one command. The lines that agents run also have pipes,
//! redirections, here-documents and substitutions.

use std::str::Chars;

/// The deepest nesting of `$(…)` that is read.
const MOST_DEPTH: u8 = 16;

/// A line, split as far as possible.
#[derive(Debug)]
pub struct ShellLine {
    pub(crate) parts: Vec<ShellLinePart>,
    /// Whether a quote, a substitution or a parenthesis has no partner, so that the parts may be wrong.
    pub(crate) is_malformed: bool,
}

/// A part of a line.
#[derive(Debug)]
pub(crate) enum ShellLinePart {
    Command(ShellCommand),
    /// The start of a subshell.
    Open,
    /// The end of a subshell.
    Close,
}

/// One program with its arguments.
#[derive(Debug, Default)]
pub struct ShellCommand {
    /// The words without their quotes, of which there is at least one. Variables and substitutions stay as written.
    pub words: Vec<String>,
    /// The file after `>` or `>>`.
    pub output_file: Option<String>,
    /// Whether the output is added to the end of that file.
    pub appends: bool,
    /// The text of its here-document or here-string.
    pub input: String,
    /// Whether it reads the output of the command before it.
    pub is_piped: bool,
    /// For each word, whether it has no variable or substitution.
    is_literal: Vec<bool>,
    /// What its `$(…)` contain.
    substitutions: Vec<ShellLinePart>,
}

impl ShellLine {
    /// Splits a line.
    #[must_use]
    pub fn split(line: &str) -> Self {
        let mut lexer = ShellLexer { chars: line.chars(), depth: 0, is_malformed: false };
        let parts = lexer.read_parts();
        Self { parts, is_malformed: lexer.is_malformed }
    }

    /// Lists the commands. Those in a substitution come before the command that contains it, and are left out where they
    /// would separate the two sides of a pipe.
    #[must_use]
    pub fn into_commands(self) -> Vec<ShellCommand> {
        let mut commands = Vec::new();
        collect_commands(self.parts, &mut commands);
        commands
    }
}

impl ShellCommand {
    /// Lists the words, with `None` for one whose value only a shell could know.
    pub(crate) fn literal_words(&self) -> impl Iterator<Item = Option<&str>> {
        let words = self.words.iter().zip(&self.is_literal);
        words.map(|(word, is_literal)| is_literal.then_some(word.as_str()))
    }
}

fn collect_commands(parts: Vec<ShellLinePart>, commands: &mut Vec<ShellCommand>) {
    for part in parts {
        if let ShellLinePart::Command(mut command) = part {
            if !command.is_piped {
                collect_commands(std::mem::take(&mut command.substitutions), commands);
            }
            commands.push(command);
        }
    }
}

struct ShellLexer<'a> {
    chars: Chars<'a>,
    /// How many substitutions are open.
    depth: u8,
    is_malformed: bool,
}

impl<'a> ShellLexer<'a> {
    /// Reads to the end of the line, or of the open substitution.
    fn read_parts(&mut self) -> Vec<ShellLinePart> {
        let mut parts = Vec::new();
        let mut command = ShellCommand::default();
        // The delimiters of the here-documents that begin after this line, each with the index of its command.
        let mut heredocs: Vec<(usize, String)> = Vec::new();
        let mut subshell_depth = 0_usize;

        loop {
            self.skip_blanks();
            let rest = self.chars.as_str();
            let after_descriptor = rest.trim_start_matches(|c: char| c.is_ascii_digit());
            if after_descriptor.starts_with(['<', '>']) {
                let delimiter = self.read_redirection(&mut command);
                heredocs.extend(delimiter.map(|delimiter| (parts.len(), delimiter)));
                continue;
            }

            match rest.chars().next() {
                Some('#') => _ = self.read_while(|c| c != '\n'),
                end @ (None | Some('\n' | ';' | '&' | '|' | '(' | ')')) => {
                    self.chars.next();
                    let ended_command = std::mem::take(&mut command);
                    if !ended_command.words.is_empty() {
                        parts.push(ShellLinePart::Command(ended_command));
                    }
                    match end {
                        None => {
                            self.is_malformed |= self.depth > 0;
                            return parts;
                        }
                        Some('\n') => {
                            for (index, delimiter) in heredocs.drain(..) {
                                let text = self.read_heredoc(&delimiter);
                                if let Some(ShellLinePart::Command(reader)) = parts.get_mut(index) {
                                    reader.input += &text;
                                }
                            }
                        }
                        Some('|') => command.is_piped = self.next_if(|c| c == '|').is_none(),
                        Some('(') => {
                            subshell_depth += 1;
                            parts.push(ShellLinePart::Open);
                        }
                        Some(')') if subshell_depth > 0 => {
                            subshell_depth -= 1;
                            parts.push(ShellLinePart::Close);
                        }
                        Some(')') if self.depth > 0 => return parts,
                        Some(')') => self.is_malformed = true,
                        Some(_) => {}
                    }
                }
                Some(_) => {
                    let (word, is_literal) = self.read_word(&mut command.substitutions);
                    command.words.push(word);
                    command.is_literal.push(is_literal);
                }
            }
        }
    }

    fn skip_blanks(&mut self) {
        self.read_while(|c| " \t\r".contains(c));
        while let Some(next_line) = self.chars.as_str().strip_prefix("\\\n") {
            self.chars = next_line.trim_start_matches([' ', '\t', '\r']).chars();
        }
    }

    /// Reads a redirection into its command, and returns its delimiter if it starts a here-document.
    fn read_redirection(&mut self, command: &mut ShellCommand) -> Option<String> {
        let descriptor = self.read_while(|c| c.is_ascii_digit());
        let operator = self.read_while(|c| "<>&|-".contains(c));
        self.skip_blanks();
        let (word, _) = self.read_word(&mut command.substitutions);
        match (descriptor, operator) {
            (_, "<<" | "<<-") => return Some(word),
            (_, "<<<") => command.input = word,
            ("" | "1", ">" | ">>" | ">|") if !word.is_empty() => {
                command.output_file = Some(word);
                command.appends = operator == ">>";
            }
            _ => {}
        }
        None
    }

    fn read_heredoc(&mut self, delimiter: &str) -> String {
        let mut text = String::new();
        while !self.chars.as_str().is_empty() {
            let line = self.read_while(|c| c != '\n');
            self.chars.next();
            if line.trim() == delimiter {
                break;
            }
            text.extend([line, "\n"]);
        }
        text
    }

    /// Returns a word without its quotes, and whether it has no variable or substitution.
    fn read_word(&mut self, substitutions: &mut Vec<ShellLinePart>) -> (String, bool) {
        let mut text = String::new();
        let mut is_literal = true;
        let mut is_quoted = false;
        while let Some(c) = self.next_if(|c| is_quoted || !" \t\r\n;&|()<>".contains(c)) {
            match c {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => text += self.read_up_to(c),
                // Between the parts of a Windows path, a backslash escapes nothing.
                '\\' if is_quoted || cfg!(windows) => {
                    text.push(self.next_if(|next| "\"\\$`".contains(next)).unwrap_or(c));
                }
                '\\' => text.extend(self.chars.next().filter(|next| *next != '\n')),
                '`' | '$' => {
                    is_literal = false;
                    let start = self.chars.as_str();
                    if c == '$' {
                        substitutions.extend(self.read_substitution());
                    } else if !is_quoted {
                        // Inside quotes, a backtick may be PowerShell's escape, which has no partner.
                        self.read_up_to(c);
                    }
                    text.push(c);
                    text += &start[..start.len() - self.chars.as_str().len()];
                }
                _ => text.push(c),
            }
        }
        self.is_malformed |= is_quoted;
        (text, is_literal)
    }

    /// Reads the `(…)` after a `$`, if there is one.
    fn read_substitution(&mut self) -> Vec<ShellLinePart> {
        if self.next_if(|c| c == '(').is_none() {
            return Vec::new();
        }
        if self.depth == MOST_DEPTH {
            self.is_malformed = true;
            return Vec::new();
        }
        self.depth += 1;
        let parts = self.read_parts();
        self.depth -= 1;
        parts
    }

    /// Returns the text before a closing quote, and skips that quote.
    fn read_up_to(&mut self, quote: char) -> &'a str {
        let text = self.read_while(|c| c != quote);
        self.is_malformed |= self.chars.next().is_none();
        text
    }

    fn read_while(&mut self, fits: impl Fn(char) -> bool) -> &'a str {
        let text = self.chars.as_str();
        let (start, rest) = text.split_at(text.find(|c: char| !fits(c)).unwrap_or(text.len()));
        self.chars = rest.chars();
        start
    }

    fn next_if(&mut self, fits: impl Fn(char) -> bool) -> Option<char> {
        self.chars.clone().next().filter(|c| fits(*c))?;
        self.chars.next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_keep_their_input_output_and_substitutions() {
        let line = "cat <<'END' $(pwd) 2>&1 | tee \"$(id)/a\" >> log\nit's\nEND\n";
        let commands = ShellLine::split(line).into_commands();
        let words: Vec<_> = commands.iter().map(|command| command.words.join(" ")).collect();
        assert_eq!(words, ["pwd", "cat $(pwd)", "tee $(id)/a"]);
        assert_eq!(commands[1].input, "it's\n");
        assert_eq!(commands[1].output_file, None);

        let tee = &commands[2];
        assert!(tee.is_piped && tee.appends);
        assert_eq!(tee.output_file.as_deref(), Some("log"));
        assert_eq!(tee.literal_words().collect::<Vec<_>>(), [Some("tee"), None]);
    }
}
