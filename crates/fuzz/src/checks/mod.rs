//! The fuzz checks, shared by the fuzzer and by the test that replays its corpus.

mod ed25519;
mod ipc;
mod json;
mod scp_and_tau;
mod tokens;
mod transcripts;

/// Panics if the input shows a bug. Returns whether the code under test accepted the input.
pub(crate) type FuzzCheck = fn(&[u8]) -> bool;

/// Every target but the relay's private WebSocket codec, by the name of its corpus file.
pub(crate) const TARGETS: [(&str, FuzzCheck); 10] = [
    ("json", json::strict),
    ("jcs", json::canonical),
    ("ipc", ipc::lines),
    ("ticket", tokens::ticket),
    ("jws", tokens::jws),
    ("ed25519", ed25519::precomputed),
    ("scp", scp_and_tau::scp_line),
    ("tau", scp_and_tau::tau_envelope),
    ("claude-code", transcripts::claude_code),
    ("codex", transcripts::codex),
];
