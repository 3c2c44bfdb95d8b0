//! Compares a harness's tools with ours.
//! Spec: §11 "Shares"

use std::collections::BTreeSet;

use crate::ShareError;

/// Fails unless a harness offers exactly the expected tools.
pub(crate) fn confirm_tools(
    offered: &BTreeSet<String>,
    expected: &[&str],
) -> Result<(), ShareError> {
    let others: Vec<_> = offered.iter().filter(|name| !expected.contains(&name.as_str())).collect();
    if !others.is_empty() {
        let names = messaging_worktree::abbreviate_list(&others);
        return Err(ShareError::ToolsUnconfirmed(format!(
            "it also offers {names}. Check its managed settings."
        )));
    }

    match expected.iter().find(|name| !offered.contains(**name)) {
        Some(name) => Err(ShareError::ToolsUnconfirmed(format!(
            "it does not offer {name}. Check its managed settings."
        ))),
        None => Ok(()),
    }
}
