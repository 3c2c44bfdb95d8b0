//! The `messaging` executable for `cargo demo`. Cargo builds an example with the features of the tests, so they reuse its build.

use std::process::ExitCode;

use messaging_programs::MultiCallProgram;

fn main() -> ExitCode {
    messaging_programs::main(MultiCallProgram::CommandLine, std::env::args_os().collect())
}
