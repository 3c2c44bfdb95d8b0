//! Formats a path for the person.
//! Spec: §11

use std::path::Path;

use crate::terminal::render;

pub(crate) fn display_path(path: &Path) -> String {
    render::safe_line(&path.to_string_lossy())
}
