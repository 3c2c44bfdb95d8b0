//! Splits a shell's command line into commands and words, far enough to see which files it writes. It runs nothing.
//! Spec: §11 "Answers"

use std::iter::Peekable;
use std::str::Chars;

/// One program with its arguments.
#[derive(Debug, Default)]
pub(super) struct ShellCommand {
    pub(super) words: Vec<String>,
    /// The file after `>` or `>>`.
    pub(super) output_file: Option<String>,
    pub(super) appends: bool,
    /// The text of its here-document.
    pub(super) input: String,
    /// Whether it reads the output of the command before it.
    pub(super) is_piped: bool,
}

/// What the next word is for.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum WordRole {
    #[default]
    Argument,
    OutputFile,
    Delimiter,
    Input,
    Ignored,
}

struct ShellSplitter<'a> {
    characters: Peekable<Chars<'a>>,
    commands: Vec<ShellCommand>,
    current: ShellCommand,
    word: Option<String>,
    role: WordRole,
    /// The here-documents that begin after this line, each with the index of its command.
    delimiters: Vec<(usize, String)>,
}

pub(super) fn split(line: &str) -> Vec<ShellCommand> {
    let mut splitter = ShellSplitter {
        characters: line.chars().peekable(),
        commands: Vec::new(),
        current: ShellCommand::default(),
        word: None,
        role: WordRole::Argument,
        delimiters: Vec::new(),
    };
    while let Some(character) = splitter.characters.next() {
        splitter.read(character);
    }
    splitter.end_command();
    splitter.commands.retain(|command| !command.words.is_empty());
    splitter.commands
}

impl ShellSplitter<'_> {
    fn read(&mut self, character: char) {
        match character {
            ' ' | '\t' | '\r' => self.end_word(),
            '\n' => {
                self.end_command();
                self.read_here_documents();
            }
            ';' | '&' | '(' | ')' => self.end_command(),
            '|' => {
                self.end_command();
                self.current.is_piped = !self.skip('|');
            }
            '>' => self.read_output_sign(),
            '<' => self.read_input_sign(),
            '#' if self.word.is_none() => {
                while self.characters.next_if(|next| *next != '\n').is_some() {}
            }
            '\'' | '"' => self.read_quoted(character),
            '\\' => {
                if let Some(escaped) = self.characters.next().filter(|next| *next != '\n') {
                    self.word.get_or_insert_default().push(escaped);
                }
            }
            _ => self.word.get_or_insert_default().push(character),
        }
    }

    fn read_output_sign(&mut self) {
        let is_for_errors = self.word.take_if(|word| word == "2").is_some();
        self.end_word();
        self.current.appends |= self.skip('>') && !is_for_errors;
        self.role =
            if self.skip('&') || is_for_errors { WordRole::Ignored } else { WordRole::OutputFile };
    }

    fn read_input_sign(&mut self) {
        self.end_word();
        self.role = if !self.skip('<') {
            WordRole::Ignored
        } else if self.skip('<') {
            WordRole::Input
        } else {
            self.skip('-');
            WordRole::Delimiter
        };
    }

    fn read_quoted(&mut self, quote: char) {
        let word = self.word.get_or_insert_default();
        while let Some(character) = self.characters.next().filter(|next| *next != quote) {
            let is_escape = quote == '"' && character == '\\';
            let escaped = self.characters.next_if(|next| is_escape && "\"\\$`".contains(*next));
            word.push(escaped.unwrap_or(character));
        }
    }

    fn read_here_documents(&mut self) {
        for (index, delimiter) in std::mem::take(&mut self.delimiters) {
            while self.characters.peek().is_some() {
                let line: String =
                    self.characters.by_ref().take_while(|next| *next != '\n').collect();
                if line.trim() == delimiter {
                    break;
                }
                self.commands[index].input.extend([&line, "\n"]);
            }
        }
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        match std::mem::take(&mut self.role) {
            WordRole::Argument => self.current.words.push(word),
            WordRole::OutputFile => self.current.output_file = Some(word),
            WordRole::Delimiter => self.delimiters.push((self.commands.len(), word)),
            WordRole::Input => self.current.input = word,
            WordRole::Ignored => {}
        }
    }

    fn end_command(&mut self) {
        self.end_word();
        self.commands.push(std::mem::take(&mut self.current));
    }

    fn skip(&mut self, character: char) -> bool {
        self.characters.next_if_eq(&character).is_some()
    }
}
