//! Generates `docs/reference/codes.md`: every error code in `core::code`.

use super::GeneratedFile;
use messaging_core::code::Code;
use std::fmt::Write as _;

const HEAD: &str = "\
<!-- Written by `cargo xtask gen` from `core/code`. -->

# Error codes

Every error has one of these codes: on the wire, on the daemon's sockets, in tool results, and at the start of a
command-line error. *On the wire* marks the codes that can appear in a `nack`, an `error` frame or a receipt. The other
codes are local to a daemon or a client.

| Code | On the wire | Meaning |
|---|---|---|
";

pub(super) fn page() -> GeneratedFile {
    let mut text = HEAD.to_owned();
    for code in Code::ALL {
        let travels = if code.on_wire() { "yes" } else { "" };
        let _ = writeln!(text, "| `{code}` | {travels} | {} |", code.meaning());
    }
    GeneratedFile { path: "docs/reference/codes.md".to_owned(), text }
}
