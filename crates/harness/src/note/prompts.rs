//! Tells the prompts that we send from those that the person types.
//! Spec: §11 "After-tool delivery"

use super::HEAD;

/// The prompt that wakes an idle agent. It is fixed, so it never carries a peer's words.
pub const NUDGE: &str = "Messaging: you have news. If none is shown, call messaging_inbox.";

/// The prompt that a hook blocks, to show the person a line. Its last word keeps every version from taking it for the person's.
pub(crate) const WINDOW_PROMPT: &str =
    "Messaging has a notification for the person, and nothing for the agent. (messaging-wake)";

/// Whether a prompt contains our wake-up text or a note, which means that a program sent it.
pub(crate) fn is_program_prompt(prompt: &str) -> bool {
    // A harness may put its own words before the wake-up text. Older waiters print the other two.
    let wake_phrases = [NUDGE, "Messaging: you have mail.", "messaging-wake"];
    prompt.starts_with(HEAD) || wake_phrases.iter().any(|text| prompt.contains(text))
}

/// Whether a prompt is the person's own work: typed, or from a subagent or a schedule of theirs.
#[must_use]
pub fn is_own_work(prompt: &str) -> bool {
    !prompt.trim().is_empty() && !is_program_prompt(prompt) && !is_pushed_note(prompt)
}

/// Whether a prompt is a harness's tag around a text of ours.
fn is_pushed_note(prompt: &str) -> bool {
    prompt.trim_start().starts_with('<') && prompt.contains(HEAD)
}

/// Whether a prompt is [`WINDOW_PROMPT`] and nothing else, because blocking any other text would lose it.
pub(crate) fn is_window_prompt(prompt: &str) -> bool {
    // Claude Code adds tags, and the words that `setup` gave its waiter.
    let is_wrapping = |text: &str| {
        let mut between_tags = text.split('>').filter_map(|piece| piece.split('<').next());
        between_tags.all(|words| ["", "New message", "New message."].contains(&words.trim()))
    };
    prompt
        .split_once(WINDOW_PROMPT)
        .is_some_and(|(before, after)| is_wrapping(before) && is_wrapping(after))
}
