//! Separates what a person typed from what a harness, an editor or messaging has added to their prompt.
//! Spec: §11 "Answers"

use messaging_harness::note::is_own_work;
use messaging_harness::session_file::worker::TASK_HEAD;
use serde::Deserialize;

use super::{AcceptedPlan, TranscriptEvent};

/// How the prompts start that a harness writes and does not mark.
const GENERATED: [&str; 7] = [
    "[Request interrupted",
    "Caveat: The messages below",
    "Stop hook feedback:",
    "This session is being continued from",
    "# AGENTS.md instructions",
    "The user wants to clarify these questions",
    "Tool loaded.",
];
/// The headings with which Codex's editor extension ends its list of open files.
const REQUEST_HEADINGS: [&str; 2] = ["## My request for Codex:", "## My request:"];
/// What follows more elements than this is dropped, which keeps the time linear.
const MAX_ELEMENTS: usize = 32;

#[derive(Default)]
pub(super) struct ParsedPrompt {
    pub(super) events: Vec<TranscriptEvent>,
    /// False if the agent only goes on with the request before.
    pub(super) begins_turn: bool,
}

/// A prompt, split into its text and the elements that we know.
#[derive(Default)]
struct PromptParts<'a> {
    typed: Vec<&'a str>,
    pasted: Vec<&'a str>,
    command: Option<&'a str>,
    shell_command: Option<&'a str>,
    replies: Vec<QuestionReply>,
    /// The prompt without its pastes, which may quote anything.
    unpasted: String,
}

#[derive(Deserialize)]
struct QuestionReply {
    answer: String,
}

pub(super) fn parse(prompt: &str) -> ParsedPrompt {
    let prompt = without_editor_context(prompt.trim());
    if let Some(events) = parse_accepted_plan(prompt) {
        return ParsedPrompt { events, begins_turn: false };
    }
    if prompt.is_empty() || GENERATED.iter().any(|start| prompt.starts_with(start)) {
        return ParsedPrompt::default();
    }

    let parts = PromptParts::of(prompt);
    // The work that a message begins was not requested by the person's last prompt.
    if !parts.unpasted.trim().is_empty() && !is_own_work(parts.unpasted.trim()) {
        return ParsedPrompt { events: Vec::new(), begins_turn: true };
    }

    let mut typed =
        parts.command.into_iter().chain(parts.typed.iter().copied()).collect::<Vec<_>>().join(" ");
    // A worker's prompt ends with our note.
    if let Some(note) = typed.rfind("[messaging: ")
        && typed[note..].contains("key=")
    {
        typed.truncate(note);
    }

    // A skill's name comes first. A command of the harness itself, such as `/clear`, says nothing without arguments.
    let is_bare_command = parts.typed.is_empty() && prompt.starts_with("<command-name>");
    let mut events: Vec<_> =
        parts.pasted.iter().map(|text| TranscriptEvent::Pasted((*text).to_owned())).collect();
    if !typed.is_empty() && !is_bare_command {
        events.push(TranscriptEvent::Person(typed));
    }

    let begins_turn = !events.is_empty();
    events.extend(
        parts.shell_command.map(|line| TranscriptEvent::PersonsCommand(format!("!{line}"))),
    );
    events.extend(parts.replies.into_iter().map(|reply| TranscriptEvent::Person(reply.answer)));
    ParsedPrompt { events, begins_turn }
}

/// Whether a prompt is a worker's task that the person did not type. It is judged whole, because its author chose all between its ends.
pub(super) fn is_untyped_task(prompt: &str) -> bool {
    prompt.starts_with(TASK_HEAD) && prompt.contains("[messaging: me/")
}

fn without_editor_context(prompt: &str) -> &str {
    let ends =
        REQUEST_HEADINGS.iter().filter_map(|heading| Some(prompt.rfind(heading)? + heading.len()));
    match ends.max() {
        Some(end) if prompt.starts_with('#') || prompt.starts_with("<in-app") => {
            prompt[end..].trim()
        }
        _ => prompt,
    }
}

/// Reads the prompt with which a harness begins a new conversation, after the person has accepted a plan with "clear context".
fn parse_accepted_plan(prompt: &str) -> Option<Vec<TranscriptEvent>> {
    let to_event = |text: &str, path: &str| {
        TranscriptEvent::AcceptedPlan(AcceptedPlan {
            text: text.trim().to_owned(),
            path: path.to_owned(),
        })
    };
    if let Some(rest) = prompt.strip_prefix("Read the approved plan at ") {
        return Some(vec![to_event("", rest.strip_suffix(" and implement it.")?)]);
    }
    if prompt.starts_with("A previous agent produced the plan below") {
        return Some(vec![to_event(prompt.split_once("\n\n")?.1, "")]);
    }

    let rest = prompt.strip_prefix("Implement the following plan:\n")?;
    let (rest, feedback) =
        rest.rsplit_once("\n\nUser feedback on this plan: ").unwrap_or((rest, ""));
    let (plan, note) = rest.rsplit_once("\n\nIf you need specific details from before")?;
    let path = note.split_once("transcript at: ").and_then(|(_, path)| path.lines().next());
    Some(vec![
        to_event(plan, path.unwrap_or_default()),
        TranscriptEvent::Person(feedback.to_owned()),
    ])
}

impl<'a> PromptParts<'a> {
    fn of(prompt: &'a str) -> Self {
        let mut parts = Self::default();
        let mut rest = prompt;
        for _ in 0..MAX_ELEMENTS {
            let Some((start, name)) = first_added_element(rest) else {
                parts.add_typed(rest);
                return parts;
            };
            parts.add_typed(&rest[..start]);
            rest = &rest[start..];

            let (tag, after_tag) = rest.split_at(rest.find('>').unwrap_or(name.len()) + 1);
            match split_element(tag, name, after_tag) {
                Some((content, after)) => {
                    parts.add_element(name, content);
                    if name != "pasted_content" {
                        parts.unpasted += &rest[..rest.len() - after.len()];
                    }
                    rest = after.trim_start();
                }
                None if is_always_added(name) => break,
                // The person has only mentioned a tag.
                None => {
                    parts.add_typed(tag);
                    rest = after_tag;
                }
            }
        }
        parts.unpasted += rest;
        parts
    }

    fn add_typed(&mut self, text: &'a str) {
        self.unpasted += text;
        if !text.trim().is_empty() {
            self.typed.push(text.trim());
        }
    }

    fn add_element(&mut self, name: &str, content: &'a str) {
        match name {
            "command-name" => self.command = Some(content.trim()),
            "command-args" if !content.trim().is_empty() => {
                let arguments = Self::of_arguments(content);
                self.typed.extend(arguments.typed);
                self.pasted.extend(arguments.pasted);
            }
            "pasted_content" => self.pasted.push(content.trim()),
            "bash-input" => self.shell_command = Some(content.trim()),
            "send_user_message_question_reply" => {
                self.replies = serde_json::from_str(content).unwrap_or_default();
            }
            _ => {}
        }
    }

    /// A command's arguments can have a paste, but no further command.
    fn of_arguments(content: &'a str) -> Self {
        if content.contains("<command-args") {
            return Self { typed: vec![content.trim()], ..Self::default() };
        }
        Self::of(content)
    }
}

/// Splits the text after an opening tag into the element's content and the rest.
fn split_element<'a>(tag: &str, name: &str, text: &'a str) -> Option<(&'a str, &'a str)> {
    // Claude Code repeats a random id in the closing tag. Otherwise the last one counts, because the element may quote one.
    let with_id = tag.contains(" id=").then(|| text.split_once(&format!("</{}", &tag[1..])));
    with_id.flatten().or_else(|| text.rsplit_once(&format!("</{name}>")))
}

/// Finds a tag such as `<ide_selection>` at the start of a line. A person who writes `Vec<u8>` or `<div>` keeps it.
fn first_added_element(text: &str) -> Option<(usize, &str)> {
    text.match_indices('<').find_map(|(start, _)| {
        let is_in_name =
            |character: char| character.is_ascii_lowercase() || "-_".contains(character);
        let name = text[start + 1..].split(|character| !is_in_name(character)).next()?;
        let starts_line = start == 0 || text[..start].ends_with('\n');
        let is_name = name.starts_with(char::is_alphabetic) && name.contains(['-', '_']);
        let is_added = (starts_line && is_name) || is_always_added(name);
        is_added.then_some((start, name))
    })
}

fn is_always_added(name: &str) -> bool {
    name == "system-reminder" || name.starts_with("messaging-peer")
}
