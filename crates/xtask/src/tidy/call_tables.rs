//! Checks that our programs take their calls from `ipc::current`, so that none misses a method's newer members.

use crate::tree::TextFile;

/// The crates that define or name the frozen tables.
const EXEMPT_CRATES: [&str; 3] = ["crates/ipc/", "crates/client/", "crates/xtask/"];

pub(super) fn check(file: &TextFile, faults: &mut Vec<String>) {
    let is_compatibility_test = file.path.ends_with("/released.rs");
    let is_exempt =
        is_compatibility_test || EXEMPT_CRATES.iter().any(|start| file.path.starts_with(start));
    if !is_exempt && names_frozen_table(&file.text) {
        faults.push(format!("{}: take calls from `messaging_ipc::current::call`", file.path));
    }
}

fn names_frozen_table(text: &str) -> bool {
    let is_call = |path: &str| {
        path.trim_start()
            .split(|character: char| !character.is_alphanumeric() && character != '_')
            .next()
            == Some("call")
    };
    let mut paths =
        ["messaging_ipc::", "latest::"].into_iter().flat_map(|parent| text.split(parent).skip(1));
    paths.any(|path| match path.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap_or_default().split(',').any(is_call),
        None => is_call(path),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frozen_table_is_found_in_every_form_of_import() {
        for path in [
            "call",
            "call::CardGet",
            "{call, latest}",
            "latest::call::newest",
            "latest::{\n Send,\n call,\n}",
        ] {
            assert!(names_frozen_table(&format!("use messaging_ipc::{path};")), "{path}");
        }
        for path in
            ["current::call", "{current::call, latest}", "latest::{Send}; f(a, call)", "caller"]
        {
            assert!(!names_frozen_table(&format!("use messaging_ipc::{path};")), "{path}");
        }
    }
}
