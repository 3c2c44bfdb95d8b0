//! Splits a shell line into commands and words, without running or expanding anything.
//! Spec: §11 "Collisions"

use std::iter::Peekable;
use std::str::Chars;

/// The deepest nesting of `$(…)` that is read.
const MOST_DEPTH: u8 = 16;

/// A word without its quotes; `None` if only a shell could know its value.
pub(crate) type ShellWord = Option<String>;

/// A part of a line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ShellLinePart {
    /// A command's words, without its redirections.
    Command(Vec<ShellWord>),
    /// The start of a subshell.
    Open,
    /// The end of a subshell.
    Close,
}

/// Splits a line. Returns `None` if a quote or a substitution is not closed.
pub(crate) fn split(line: &str) -> Option<Vec<ShellLinePart>> {
    ShellLexer { chars: line.chars().peekable(), depth: 0 }.read_parts()
}

struct ShellLexer<'a> {
    chars: Peekable<Chars<'a>>,
    /// How many substitutions are open.
    depth: u8,
}

impl ShellLexer<'_> {
    /// Reads to the end of the line, or of the open substitution.
    fn read_parts(&mut self) -> Option<Vec<ShellLinePart>> {
        let mut parts = Vec::new();
        let mut words = Vec::new();
        let mut heredoc_delimiters = Vec::new();
        let mut subshell_depth = 0_usize;

        loop {
            self.skip_blanks();
            match self.chars.peek().copied() {
                Some('#') => while self.chars.next_if(|c| *c != '\n').is_some() {},
                Some('<' | '>') => heredoc_delimiters.extend(self.skip_redirection()?),
                end @ (None | Some('\n' | ';' | '&' | '|' | '(' | ')')) => {
                    self.chars.next();
                    if !words.is_empty() {
                        parts.push(ShellLinePart::Command(std::mem::take(&mut words)));
                    }
                    match end {
                        None => return (self.depth == 0).then_some(parts),
                        Some('\n') => {
                            for delimiter in heredoc_delimiters.drain(..) {
                                self.skip_heredoc(&delimiter);
                            }
                        }
                        Some('(') => {
                            subshell_depth += 1;
                            parts.push(ShellLinePart::Open);
                        }
                        Some(')') if subshell_depth == 0 => {
                            return (self.depth > 0).then_some(parts);
                        }
                        Some(')') => {
                            subshell_depth -= 1;
                            parts.push(ShellLinePart::Close);
                        }
                        Some(_) => {}
                    }
                }
                Some(_) => {
                    let word = self.read_word()?;
                    let is_descriptor = matches!(self.chars.peek(), Some('<' | '>'))
                        && word.as_ref().is_some_and(|word| word.parse::<u8>().is_ok());
                    if !is_descriptor {
                        words.push(word);
                    }
                }
            }
        }
    }

    fn skip_blanks(&mut self) {
        loop {
            let mut lookahead = self.chars.clone();
            match lookahead.next() {
                Some(' ' | '\t' | '\r') => {}
                Some('\\') if lookahead.next() == Some('\n') => {}
                _ => return,
            }
            self.chars = lookahead;
        }
    }

    /// Skips a redirection, and returns its delimiter if it starts a here-document.
    fn skip_redirection(&mut self) -> Option<Option<String>> {
        let operator: String =
            std::iter::from_fn(|| self.chars.next_if(|c| "<>&|-".contains(*c))).collect();
        self.skip_blanks();
        let word = self.read_word()?;
        Some(if matches!(operator.as_str(), "<<" | "<<-") { word } else { None })
    }

    fn skip_heredoc(&mut self, delimiter: &str) {
        while self.chars.peek().is_some() {
            if self.chars.by_ref().take_while(|c| *c != '\n').collect::<String>().trim()
                == delimiter
            {
                return;
            }
        }
    }

    fn read_word(&mut self) -> Option<ShellWord> {
        let mut text = String::new();
        let mut is_literal = true;
        let mut is_quoted = false;
        while let Some(c) = self.chars.next_if(|c| is_quoted || !" \t\r\n;&|()<>".contains(*c)) {
            match c {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => {
                    text.extend(std::iter::from_fn(|| self.chars.next_if(|c| *c != '\'')));
                    self.chars.next()?;
                }
                // Between the parts of a Windows path, a backslash escapes nothing.
                '\\' if is_quoted || cfg!(windows) => {
                    text.push(self.chars.next_if(|c| "\"\\$`".contains(*c)).unwrap_or(c));
                }
                '\\' => text.extend(self.chars.next().filter(|c| *c != '\n')),
                '`' => {
                    is_literal = false;
                    self.chars.find(|c| *c == '`')?;
                }
                '$' => {
                    is_literal = false;
                    if self.chars.next_if_eq(&'(').is_some() {
                        self.skip_substitution()?;
                    }
                }
                _ => text.push(c),
            }
        }
        (!is_quoted).then(|| is_literal.then_some(text))
    }

    fn skip_substitution(&mut self) -> Option<()> {
        self.depth = Some(self.depth + 1).filter(|depth| *depth <= MOST_DEPTH)?;
        self.read_parts()?;
        self.depth -= 1;
        Some(())
    }
}
