//! The program `messaging-harness`, which links nothing but the hooks.

use std::process::ExitCode;

fn main() -> ExitCode {
    messaging_harness::hook::command::main(std::env::args_os().collect())
}
