//! The content of a permission prompt, for the command line, the interface and the phone page.
//! Spec: §11 "Activity and approvals"

use messaging_core::ids::Ulid;
use messaging_ipc::methods::activity::AnswerApproval;
use messaging_ipc::scalars::{List, Str};
use messaging_ipc::shapes::{Approval, Question};
use serde_json::Value;

use crate::lossless_text::{LosslessEscapedText, UnescapedCharset};
use crate::text::truncate_to_width;
use crate::wording::count_with_noun;

/// The members that say what a call does. They come first, so that no other can push them away.
const LEADING: [&str; 8] =
    ["command", "patchText", "file_path", "filePath", "filepath", "notebook_path", "path", "url"];
/// The members that hold prose or a file's contents, which must stay readable in any language.
const PROSE: [&str; 15] = [
    "content",
    "description",
    "diff",
    "edits",
    "file_text",
    "newString",
    "newText",
    "new_string",
    "oldString",
    "oldText",
    "old_string",
    "plan",
    "prompt",
    "questions",
    "text",
];
/// The columns of the input that [`input_reminder`] repeats.
const REMINDER_COLUMNS: usize = 60;

/// Reports the answer `always`.
pub const ALLOWED_ALWAYS: &str = "Allowed the call, now and whenever this worker repeats it.";

/// A part of a prompt's input.
#[derive(Debug, PartialEq, Eq)]
pub struct PermissionPromptField {
    /// Its name, as one line of ASCII. Only our own words are in parentheses.
    pub label: String,
    /// Its value.
    pub text: LosslessEscapedText,
}

/// Lists the worker's task, the tool, its folder, and the files that it reaches through links.
#[must_use]
pub fn prompt_context_rows(approval: &Approval) -> Vec<(&'static str, String)> {
    let tool_and_folder = [("Tool", &approval.tool), ("Folder", &approval.folder)];
    let real_paths = approval.real_paths.iter().map(|path| ("Real path", path));
    let labeled_values = tool_and_folder.into_iter().chain(real_paths);
    let escaped_values = labeled_values.map(|(label, text)| {
        (
            label,
            LosslessEscapedText::new(text.as_untrusted(), UnescapedCharset::Ascii).without_spaces(),
        )
    });
    let task = approval.task_title.iter().map(|title| ("Task", title.one_line(64)));
    task.chain(escaped_values).collect()
}

/// Says what allowing the call once does.
#[must_use]
pub fn once_question(approval: &Approval) -> String {
    format!("Allow this call of {}, once.", approval.asker())
}

/// Says what the answer `always` does.
#[must_use]
pub fn always_question(approval: &Approval) -> String {
    format!(
        "Always allow {} this exact call in this folder, until its work is merged or cleaned. The \
         worker may edit what the command runs.",
        approval.asker()
    )
}

/// Builds the answer `always`.
#[must_use]
pub fn build_always_answer(id: Ulid) -> AnswerApproval {
    AnswerApproval { always: true, ..AnswerApproval::new(id, true) }
}

/// Splits a prompt's input into fields. The model wrote both their names and their values.
#[must_use]
pub fn input_fields(approval: &Approval) -> Vec<PermissionPromptField> {
    let build_field = |label: String, value: &Value, alphabet| match value {
        Value::String(text) => {
            PermissionPromptField { label, text: LosslessEscapedText::new(text, alphabet) }
        }
        _ => PermissionPromptField {
            label: label + " (JSON)",
            text: LosslessEscapedText::new(&format!("{value:#}"), alphabet),
        },
    };
    let questions = approval.questions();
    if !questions.is_empty() {
        return questions.iter().zip(1..).map(question_field).collect();
    }
    let members = match &approval.input {
        Value::Object(members) => members,
        Value::Null => {
            let summary = approval.detail.as_untrusted().into();
            return vec![build_field("(summary)".to_owned(), &summary, UnescapedCharset::Ascii)];
        }
        other => return vec![build_field("(input)".to_owned(), other, UnescapedCharset::Ascii)],
    };

    let mut members: Vec<_> = members.into_iter().collect();
    members.sort_by_key(|(name, _)| LEADING.iter().take_while(|leading| *leading != name).count());
    let member_to_field = |(name, value): (&String, &Value)| {
        let is_prose = PROSE.contains(&name.as_str());
        let alphabet = if is_prose { UnescapedCharset::Unicode } else { UnescapedCharset::Ascii };
        build_field(
            LosslessEscapedText::new(name, UnescapedCharset::Name).without_spaces(),
            value,
            alphabet,
        )
    };
    members.into_iter().map(member_to_field).collect()
}

/// Shows a question with its numbered options.
fn question_field((question, number): (&Question, usize)) -> PermissionPromptField {
    let mut text = question.question.clone();
    for (option, number) in question.options.iter().zip(1..) {
        let colon = if option.description.is_empty() { "" } else { ": " };
        text += &format!("\n{number}. {}{colon}{}", option.label, option.description);
    }
    let multi_select_hint =
        if question.multi_select { "; several options may be chosen" } else { "" };
    PermissionPromptField {
        label: format!("(question {number}{multi_select_hint})"),
        text: LosslessEscapedText::new(&text, UnescapedCharset::Unicode),
    }
}

/// Tells the person how to type the answers into one box.
pub const HOW_TO_ANSWER: &str =
    "Type option numbers or your own words; separate several questions with ;";

/// Splits one box's text into an answer for each question.
pub fn split_answers(approval: &Approval, text: &str) -> Vec<String> {
    text.splitn(approval.questions().len(), [';', '\n']).map(str::to_owned).collect()
}

/// Builds the answer to a prompt's questions. Each typed text is numbers of options, or free text.
///
/// Errors: a sentence that says what is wrong with the texts.
pub fn build_question_answers(
    approval: &Approval,
    typed: &[String],
) -> Result<AnswerApproval, String> {
    let questions = approval.questions();
    if questions.len() != typed.len() {
        let question_count_text = count_with_noun(questions.len() as u64, "question");
        return Err(format!(
            "this prompt has {question_count_text}, and got {}",
            count_with_noun(typed.len() as u64, "answer")
        ));
    }

    let chosen_answers = questions.iter().zip(typed).map(|(question, text)| {
        Str::new(resolve_option_numbers(question, text.trim())?)
            .map_err(|_| "an answer must have 1 to 2,000 characters".to_owned())
    });
    let answers = chosen_answers.collect::<Result<_, String>>()?;
    let answer = AnswerApproval {
        answers: List::new(answers).map_err(|_| "this prompt has too many questions".to_owned())?,
        ..AnswerApproval::new(approval.id, true)
    };
    Ok(answer)
}

/// Turns numbers into their options' labels. Other text stays as it is, but a lone digit must name an option.
fn resolve_option_numbers(question: &Question, typed: &str) -> Result<String, String> {
    let label = |word: &str| {
        let option = question.options.get(word.parse::<usize>().ok()?.checked_sub(1)?)?;
        Some(option.label.as_str())
    };
    let words = typed.split([',', ' ']).filter(|word| !word.is_empty());
    let is_digits = words.clone().all(|word| matches!(word.parse::<i8>(), Ok(-9..=9)));
    match words.map(label).collect::<Option<Vec<_>>>() {
        Some(labels) if labels.len() > 1 && !question.multi_select => {
            Err("this question takes one option".to_owned())
        }
        Some(labels) => Ok(labels.join(", ")),
        None if is_digits && !question.options.is_empty() => Err(format!(
            "the options are 1 to {}; write any other answer in words",
            question.options.len()
        )),
        None => Ok(typed.to_owned()),
    }
}

/// Lists what the person must know before answering.
pub fn caveats(approval: &Approval) -> impl Iterator<Item = &'static str> {
    let is_deny_only = approval.can_deny && !approval.can_allow;
    [
        (approval.unsandboxed, "The command may run outside the agent's sandbox."),
        (!approval.real_paths.is_empty(), "A path leads through a link: check the real path."),
        (!approval.can_deny, "Only the agent's own terminal can answer this prompt."),
        (
            is_deny_only && approval.label.is_none(),
            "The input is too long to show, or was not reported, so it can only be denied.",
        ),
        (
            is_deny_only && approval.label.is_some(),
            "The input has a credential or is too large, and stayed on its device. Here it can \
             only be denied.",
        ),
    ]
    .into_iter()
    .filter_map(|(applies, text)| applies.then_some(text))
}

/// Repeats the start of the input, for the question after an input that does not fit the screen.
#[must_use]
pub fn input_reminder(approval: &Approval) -> String {
    let first_field = input_fields(approval).into_iter().next();
    let first_field_text =
        first_field.map(|field| field.text.wrap_rows(usize::MAX).concat()).unwrap_or_default();
    format!(
        "Read the whole input above. It starts: {}",
        truncate_to_width(&first_field_text, REMINDER_COLUMNS)
    )
}
