//! Finds the program that an npm batch shim starts. The shim is bypassed because a batch file
//! cannot pass on an argument with a line break, such as a prompt.
//! Spec: §11 "Workers"

/// Returns the file that the shim runs, relative to its folder, and whether it runs it with `node`.
pub(super) fn target(shim: &str) -> Option<(&str, bool)> {
    let line = shim.trim_end().lines().last()?.strip_suffix("%*")?.trim_end();
    let (before, file) = line.strip_suffix('"')?.rsplit_once(r#""%dp0%\"#)?;
    let has_node = shim.contains(r#"SET "_prog=node""#) && before.contains(r#""%_prog%""#);
    (has_node || (before.is_empty() && file.ends_with(".exe"))).then_some((file, has_node))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_and_a_program_are_found_and_another_batch_file_is_left_alone() {
        let script = "SET \"_prog=node\"\r\n\r\nendLocal & \"%_prog%\"  \"%dp0%\\node_modules\\a\\b.js\" %*\r\n";
        assert_eq!(target(script), Some((r"node_modules\a\b.js", true)));
        assert_eq!(target(&script.replace("=node", "=sh")), None);
        let program = "CALL :find_dp0\r\n\"%dp0%\\node_modules\\a\\b.exe\"   %*\r\n";
        assert_eq!(target(program), Some((r"node_modules\a\b.exe", false)));
        for other in ["", "@echo %*", "\"%dp0%\\b.exe\" --first %*", "start \"%dp0%\\b.exe\" %*"] {
            assert_eq!(target(other), None);
        }
    }
}
