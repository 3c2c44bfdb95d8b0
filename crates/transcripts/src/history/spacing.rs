//! Works out which white space of each line of a file has a meaning.
//! Spec: §11 "Answers"
//!
//! A diff cannot tell, because a block or a string may begin far above it. In a language that is not listed here, all
//! white space counts, so that a doubt names the newer commit.

use std::path::Path;

/// What must stay the same, besides a line's words and strings, for a commit to have only moved or reformatted it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LineSpacing {
    /// Nothing, because brackets or keywords give the structure.
    Free,
    /// The number of blocks around its statement.
    Depth(usize),
    /// The whole line.
    Exact(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SyntaxFamily {
    C,
    /// A quote in a regular expression must not open a string for the rest of the file.
    JavaScript,
    Python,
    /// It has here-documents, and comments after `#`.
    Script,
}

/// The extensions of each family's files.
const FAMILIES: [(SyntaxFamily, &str); 4] = [
    (SyntaxFamily::C, "c cc cpp cs cxx dart go h hh hpp java kt kts m mm proto rs swift zig"),
    (SyntaxFamily::JavaScript, "cjs css cts js json jsonc jsx less mjs mts scss svelte ts tsx vue"),
    (SyntaxFamily::Python, "bzl py pyi pyw"),
    (SyntaxFamily::Script, "hcl php rb tf"),
];

/// What is open at the start of a line.
#[derive(Default)]
struct OpenSyntax {
    /// The text that ends the open string or comment.
    closer: Option<&'static str>,
    /// The word that ends the open here-document.
    delimiter: Option<String>,
    brackets: usize,
    /// Whether the line before ended with a backslash.
    is_continued: bool,
    /// The indentation of each open block.
    blocks: Vec<usize>,
}

/// Returns the spacing of each line of a file.
pub(super) fn of_file(path: &str, text: &str) -> Vec<LineSpacing> {
    let exact = |line: &str| LineSpacing::Exact(line.trim_end().to_owned());
    let extension = Path::new(path).extension().unwrap_or_default();
    let family = FAMILIES.iter().find(|(_, names)| names.split(' ').any(|name| extension == name));
    let Some(&(family, _)) = family else { return text.lines().map(exact).collect() };

    let mut open = OpenSyntax::default();
    let spacing_of = |line: &str| {
        let spacing = if open.delimiter.is_some() || open.closer.is_some_and(|end| end != "*/") {
            LineSpacing::Exact(line.to_owned())
        } else if family == SyntaxFamily::Python {
            open.enter_statement(line)
        } else {
            LineSpacing::Free
        };
        open.read_line(line, family);
        spacing
    };
    text.lines().map(spacing_of).collect()
}

impl OpenSyntax {
    /// Counts blocks and not spaces, so that indenting a whole file in another way changes nothing.
    fn enter_statement(&mut self, line: &str) -> LineSpacing {
        let code = line.trim_start();
        if code.is_empty() || code.starts_with('#') {
            return LineSpacing::Free;
        }
        if self.brackets == 0 && !self.is_continued {
            let indentation = line.len() - code.len();
            self.blocks.retain(|outer| *outer < indentation);
            self.blocks.push(indentation);
        }
        LineSpacing::Depth(self.blocks.len())
    }

    fn read_line(&mut self, line: &str, family: SyntaxFamily) {
        if self.delimiter.is_some() {
            self.delimiter.take_if(|word| line.trim_start().starts_with(word.as_str()));
            return;
        }

        let mut rest = line;
        while !rest.is_empty() {
            let length = match self.closer {
                Some(closer) if rest.starts_with(closer) => {
                    self.closer = None;
                    closer.len()
                }
                Some(_) => 1 + usize::from(rest.starts_with('\\')),
                None => self.read_code(rest, family),
            };
            rest = &rest[rest.ceil_char_boundary(length)..];
        }

        self.is_continued = line.ends_with('\\');
        let has_long_quotes = matches!(family, SyntaxFamily::C | SyntaxFamily::Script);
        if !has_long_quotes && !self.is_continued {
            self.closer.take_if(|closer| ["\"", "'"].contains(closer));
        }
    }

    /// Reads the sign at the start of `code`, and returns how many bytes it has.
    fn read_code(&mut self, code: &str, family: SyntaxFamily) -> usize {
        let is_python = family == SyntaxFamily::Python;
        let is_script = family == SyntaxFamily::Script;
        if (!is_python && code.starts_with("//"))
            || ((is_python || is_script) && code.starts_with('#'))
        {
            return code.len();
        }
        if !is_python && code.starts_with("/*") {
            self.closer = Some("*/");
            return 2;
        }
        if is_script && let Some(after) = code.strip_prefix("<<") {
            let word = after.trim_start_matches(['<', '~', '-', '"', '\'']).chars();
            let word: String =
                word.take_while(|next| next.is_alphanumeric() || *next == '_').collect();
            self.delimiter = Some(word).filter(|word| word.starts_with(char::is_alphabetic));
            return if self.delimiter.is_some() { code.len() } else { 2 };
        }
        // An apostrophe that no character literal has is a lifetime in Rust, or a separator of digits.
        if family == SyntaxFamily::C && code.starts_with('\'') && !code.starts_with("'''") {
            let is_escaped = code.starts_with("'\\");
            let end = code.char_indices().nth(2 + usize::from(is_escaped));
            return end.filter(|(_, sign)| *sign == '\'').map_or(1, |(at, _)| at + 1);
        }

        if code.starts_with(['(', '[', '{']) {
            self.brackets += 1;
        } else if code.starts_with([')', ']', '}']) {
            self.brackets = self.brackets.saturating_sub(1);
        }
        self.closer =
            ["\"\"\"", "'''", "\"", "'", "`"].into_iter().find(|quote| code.starts_with(quote));
        self.closer.map_or(1, str::len)
    }
}
