//! Checks the conventions that neither the compiler nor clippy enforces.

mod commands;
mod conformance;
mod files;
mod layers;
mod links;
mod ownership;
mod paths;
mod spec_line;
mod version;
mod words;

use crate::{XtaskResult, tree};

/// Runs every check over the repository.
pub(crate) fn check() -> XtaskResult {
    let files = tree::text_files()?;
    let mut faults = Vec::new();
    for file in &files {
        if file.path.ends_with(".rs") {
            files::purpose(file, &mut faults);
            files::name(file, &mut faults);
            ownership::check(file, &mut faults);
            spec_line::check(file, &mut faults);
            words::rust(file, &mut faults);
        }
        words::any(file, &mut faults);
    }
    commands::check(&files, &mut faults);
    conformance::check(&files, &mut faults);
    layers::check(&files, &mut faults);
    links::check(&files, &mut faults);
    paths::check(&files, &mut faults);
    version::check(env!("CARGO_PKG_VERSION"), &mut faults);
    if faults.is_empty() { Ok(format!("{} files, no problems", files.len())) } else { Err(faults) }
}
