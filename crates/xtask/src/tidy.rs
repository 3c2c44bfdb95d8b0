//! Checks the conventions that neither the compiler nor clippy enforces.

mod bindings;
mod commands;
mod conformance;
mod files;
mod idioms;
mod layers;
mod length;
mod links;
mod names;
mod ownership;
mod paths;
mod spec_line;
mod version;
mod words;

use crate::{XtaskResult, tree};

/// Runs every check over the repository.
pub(crate) fn check() -> XtaskResult {
    let files = tree::text_files()?;
    let excuses = std::fs::read_to_string(tree::root().join("crates/xtask/long-files.txt"))
        .map_err(|error| vec![format!("crates/xtask/long-files.txt: {error}")])?;
    let mut faults = Vec::new();
    for file in &files {
        if file.path.ends_with(".rs") {
            bindings::check(file, &mut faults);
            files::purpose(file, &mut faults);
            files::name(file, &mut faults);
            idioms::check(file, &mut faults);
            names::check(file, &mut faults);
            ownership::check(file, &mut faults);
            spec_line::check(file, &mut faults);
            words::rust(file, &mut faults);
        }
        words::any(file, &mut faults);
    }
    length::check(&files, &excuses, &mut faults);
    commands::check(&files, &mut faults);
    conformance::check(&files, &mut faults);
    layers::check(&files, &mut faults);
    links::check(&files, &mut faults);
    paths::check(&files, &mut faults);
    version::check(env!("CARGO_PKG_VERSION"), &mut faults);
    if faults.is_empty() { Ok(format!("{} files, no problems", files.len())) } else { Err(faults) }
}
