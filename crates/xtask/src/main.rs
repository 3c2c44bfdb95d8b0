//! Generators, guards and packaging of this workspace: `cargo xtask arrows | tidy | gen [--all | --check] | dist`.
#![forbid(unsafe_code)]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command that people and CI read")]

mod arrows;
mod dist;
mod r#gen;
mod tidy;
mod tree;

use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask <command>

  arrows         compare the crates' dependencies with crates/xtask/arrows.toml
  tidy           look for what the compiler does not: purpose lines, layers, links, sleeping tests
  gen            write the schemas and pages that come from the libraries
  gen --all      also run the tests that write pages and snapshots; review the difference afterwards
  gen --check    say which generated files are out of date
  dist           build the release packages for this machine or Windows, with SHA256SUMS and provenance.json
      --out DIR        the output folder
      --formats LIST   only these, with commas: tar, zip (Windows), deb (Linux), npm
      --target NAME    win32-x64 builds for Windows, with MinGW
      --programs DIR   package the executable DIR/messaging instead of building one
      --formula URL    only write the Homebrew formula, for the archives in the output's SHA256SUMS, published at URL
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words.as_slice() {
        ["arrows"] => arrows::check(),
        ["tidy"] => tidy::check(),
        ["gen"] => r#gen::write(),
        ["gen", "--all"] => r#gen::write_all(),
        ["gen", "--check"] => r#gen::check(),
        ["dist", rest @ ..] if !rest.contains(&"--help") => dist::run(rest),
        _ => {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match outcome {
        Ok(summary) => {
            println!("{}: {summary}", words.join(" "));
            ExitCode::SUCCESS
        }
        Err(faults) => {
            for fault in &faults {
                eprintln!("{fault}");
            }
            eprintln!("{}: {} to fix", words.join(" "), faults.len());
            ExitCode::FAILURE
        }
    }
}

/// A command's result: a one-line summary on success, or one line per fault.
type XtaskResult = Result<String, Vec<String>>;
