//! Formats a path for the person.
//! Spec: §11

use std::path::Path;

use crate::terminal::render;

pub(crate) fn display_path(path: &Path) -> String {
    render::safe_line(&path.to_string_lossy())
}

/// Formats a project's folder, with `~` for the user's own.
pub(crate) fn display_folder(folder: &Path) -> String {
    let below = std::env::home_dir()
        .and_then(|user| Some(Path::new("~").join(folder.strip_prefix(user).ok()?)));
    display_path(below.as_deref().unwrap_or(folder))
}
