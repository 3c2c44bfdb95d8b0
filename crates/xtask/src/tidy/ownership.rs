//! Checks that the access rules do not see the whole engine, and that one module updates the inbox.

use crate::tree::TextFile;

pub(super) fn check(file: &TextFile, faults: &mut Vec<String>) {
    let Some(module) = file.path.strip_prefix("crates/daemon-engine/src/") else { return };
    if module.starts_with("access") && file.text.contains("DaemonEngine") {
        faults.push(format!("{}: take `AccessRules`, and not the engine", file.path));
    }
    if module != "store/inbox/events.rs"
        && !module.starts_with("store/schema/")
        && !module.contains("tests")
        && file.text.contains("UPDATE inbox")
    {
        faults.push(format!("{}: change the inbox with `inbox::apply`", file.path));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_applies_only_outside_its_owner() {
        for (module, count) in [("access/reply", 2), ("store/guard", 1), ("store/inbox/events", 0)]
        {
            let file = TextFile {
                path: format!("crates/daemon-engine/src/{module}.rs"),
                text: "DaemonEngine UPDATE inbox".to_owned(),
            };
            let mut faults = Vec::new();
            check(&file, &mut faults);
            assert_eq!(faults.len(), count, "{module}");
        }
    }
}
