//! The libFuzzer program: runs the check that `FUZZ_TARGET` names.
#![no_main]

mod checks;
#[path = "checks/websocket.rs"]
mod websocket_check;
// The codec is private to the relay and depends only on `std`, so its source files are compiled here.
#[allow(dead_code, reason = "the relay uses the rest")]
#[path = "../../../relay/src/websocket"]
mod websocket {
    pub(crate) mod decode;
    pub(crate) mod encode;
}

use std::sync::LazyLock;

static CHECK: LazyLock<checks::FuzzCheck> = LazyLock::new(|| {
    let wanted = std::env::var("FUZZ_TARGET").unwrap_or_default();
    let mut targets = checks::TARGETS.into_iter().chain([("websocket", websocket_check::codec as checks::FuzzCheck)]);
    targets.find(|(name, _)| *name == wanted).expect("FUZZ_TARGET names a target").1
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    CHECK(input);
});
