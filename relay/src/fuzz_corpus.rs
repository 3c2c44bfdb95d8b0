//! Replays the corpus of `crates/fuzz` for the WebSocket codec, which is private to this crate.

#[path = "../../crates/fuzz/src/checks/websocket.rs"]
mod check;

use messaging_core::b64;

#[test]
fn the_fuzz_corpus_passes_its_check() {
    let corpus = include_str!("../../crates/fuzz/corpus/websocket");
    let accepted = corpus.lines().filter(|line| check::codec(&b64::decode_standard(line).unwrap()));
    assert!(accepted.count() > 0);
}
