//! Replays the corpus of `crates/fuzz`. The test is here because this crate depends on all that it checks.

#[path = "../../../fuzz/src/checks/mod.rs"]
mod checks;

use messaging_core::b64;

#[test]
fn the_fuzz_corpus_passes_its_checks() {
    for (target, check) in checks::TARGETS {
        let path = format!("{}/../fuzz/corpus/{target}", env!("CARGO_MANIFEST_DIR"));
        let corpus = std::fs::read_to_string(path).unwrap();
        let accepted = corpus.lines().filter(|line| check(&b64::decode_standard(line).unwrap()));
        assert!(accepted.count() > 0, "no input of {target} is accepted");
    }
}
