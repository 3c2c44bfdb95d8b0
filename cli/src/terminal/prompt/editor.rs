//! Lets the person type a text in a line editor.
//! Spec: §11 "Answers"

use std::time::{Duration, Instant};

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};

use crate::error::CliError;

/// An empty line that comes faster is part of a paste, in a terminal that does not mark pastes.
const PASTE_GAP: Duration = Duration::from_millis(30);

/// Reads one line. It is empty after Ctrl-C.
pub(crate) async fn read_line(prompt: &'static str) -> Result<String, CliError> {
    messaging_runtime::terminal::discard_typed(&std::io::stdin());
    run(move |editor| editor.readline(prompt)).await
}

/// Adds lines to a text, up to an empty one, Ctrl-D or Ctrl-C.
pub(crate) async fn read_paragraphs(mut text: String) -> Result<String, CliError> {
    run(move |editor| {
        loop {
            let start = Instant::now();
            match editor.readline("") {
                Err(ReadlineError::Eof | ReadlineError::Interrupted) => return Ok(text),
                Ok(line) if line.trim().is_empty() && start.elapsed() > PASTE_GAP => {
                    return Ok(text);
                }
                line => text += &(line? + "\n"),
            }
        }
    })
    .await
}

async fn run(
    read: impl FnOnce(&mut Editor<TabInserter, DefaultHistory>) -> Result<String, ReadlineError>
    + Send
    + 'static,
) -> Result<String, CliError> {
    // Standard output may be a pipe.
    let config = Config::builder()
        .behavior(Behavior::PreferTerm)
        .completion_type(CompletionType::List)
        .build();
    let task = tokio::task::spawn_blocking(move || {
        let mut editor = Editor::with_config(config)?;
        editor.set_helper(Some(TabInserter));
        read(&mut editor)
    });
    match task.await.unwrap_or_else(|error| Err(std::io::Error::from(error).into())) {
        Err(ReadlineError::Eof | ReadlineError::Interrupted) => Ok(String::new()),
        text => text.map_err(|error| {
            CliError::local_failure(
                format!("cannot read the text: {error}"),
                "run the command again.",
            )
        }),
    }
}

/// Makes the Tab key insert a tab, which the editor would drop. A terminal that does not mark a paste sends that key.
struct TabInserter;

impl Completer for TabInserter {
    type Candidate = String;

    fn complete(
        &self,
        _: &str,
        at: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok((at, vec!["\t".to_owned()]))
    }
}

impl Hinter for TabInserter {
    type Hint = String;
}

impl Highlighter for TabInserter {}
impl Validator for TabInserter {}
impl Helper for TabInserter {}
