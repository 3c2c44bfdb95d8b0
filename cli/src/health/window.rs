//! Says how each harness's window shows a request that waits for approval.
//! Spec: §11 "Requests in the window"

use std::path::Path;

use messaging_harness::form;
use messaging_harness::setup::InstalledHarnessSetup;
use messaging_harness::table::Harness;
use messaging_harness::version::HarnessVersion;

use crate::config_file::check::{ConfigCheckOutcome, check_file};

/// Describes the line and the form of a harness whose hooks are up to date.
pub(super) fn describe(
    home: &Path,
    harness: Harness,
    installed: &InstalledHarnessSetup,
    version: Option<HarnessVersion>,
) -> String {
    let (has_lines, has_forms, has_guard) = match check_file(&home.join("config.json")) {
        Ok(ConfigCheckOutcome::Valid {
            shows_window_lines,
            shows_window_forms,
            enforces_guard,
            ..
        }) => (shows_window_lines, shows_window_forms, enforces_guard),
        _ => (true, true, true),
    };

    let line = if !has_lines {
        "no line (window.line is false)"
    } else if installed.wakes && harness.line_timing().is_some() {
        "a line"
    } else if harness.row().hooks.shows_lines {
        "a line in the next turn"
    } else {
        "no line"
    };
    let form = if !harness.has_form() {
        "no form"
    } else if !has_forms {
        "no form (window.form is false)"
    } else if !has_guard {
        "no form (guard.mode is advise)"
    } else if !installed.wakes {
        "no form (it needs --wake)"
    } else if version.is_some_and(|version| version < form::TESTED_SINCE) {
        &format!("maybe no form (it was tested with version {})", form::TESTED_SINCE)
    } else {
        "a form"
    };
    format!("a request shows {line} and {form}")
}
