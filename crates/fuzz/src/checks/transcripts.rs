//! Checks the readers of saved conversations, and of the question that selects a passage.

use messaging_harness::table::ShareHarness;
use messaging_transcripts::{CodeReference, Dialogue, PassageSize, PassageWords, SearchWords};

pub(super) fn claude_code(input: &[u8]) -> bool {
    check(ShareHarness::ClaudeCode, input)
}

pub(super) fn codex(input: &[u8]) -> bool {
    check(ShareHarness::Codex, input)
}

/// The result must not depend on where a read ends, and no line may pass for the person's.
fn check(harness: ShareHarness, input: &[u8]) -> bool {
    let [whole, split] = [0, input.len() / 2].map(|at| {
        Dialogue::of_transcript(harness, std::io::Read::chain(&input[..at], &input[at..]))
    });
    let text = whole.to_text("Bob");
    assert_eq!(text, split.to_text("Bob"));
    let starts = ["Bob: ", "Pasted: ", "Agent: ", "Edited: ", "Ran: ", "  ", "[Parts of this"];
    assert!(text.lines().all(|line| starts.iter().any(|start| line.starts_with(start))));

    let mut words = PassageWords::default();
    words.question = SearchWords::of(CodeReference::split_off(&text).0);
    let count = whole.entries().count();
    assert!(whole.passage(&words, PassageSize::default()).len() <= count);
    count > 0
}
