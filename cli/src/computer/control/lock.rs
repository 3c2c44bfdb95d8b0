//! Reads the process id from the lock file.
//! Spec: §8.1

use std::path::Path;

use messaging_runtime::process::{exists, is_zombie};

/// The maximum size of a lock file: a pid and a line feed.
const LOCK_BYTES: usize = 16;

/// Returns the pid in `messagingd.lock`, or `None` if the file is missing or contains anything but
/// one pid.
pub(crate) fn locked_pid(run: &Path) -> Option<u32> {
    parse_pid(&std::fs::read(run.join("messagingd.lock")).ok()?)
}

/// Parses a decimal pid with an optional line feed. Rejects a sign, a leading zero, spaces, and
/// out-of-range numbers.
fn parse_pid(text: &[u8]) -> Option<u32> {
    if text.len() > LOCK_BYTES {
        return None;
    }
    let text = std::str::from_utf8(text).ok()?;
    let digits = text.strip_suffix('\n').unwrap_or(text);
    if digits.starts_with('0') || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok().filter(|pid| i32::try_from(*pid).is_ok())
}

/// Whether the process with this pid is running. A zombie is not.
pub(crate) fn is_alive(pid: u32) -> bool {
    exists(pid) && !is_zombie(pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_file_accepts_only_a_plain_pid() {
        for (text, expected) in [
            ("1234\n", Some(1234)),
            ("1", Some(1)),
            ("2147483647\n", Some(2_147_483_647)),
            ("2147483648\n", None),
            ("99999999999999999999", None),
            ("0\n", None),
            ("007", None),
            ("-1\n", None),
            ("+5", None),
            ("12 \n", None),
            ("12\n\n", None),
            ("12\n13", None),
            ("abc", None),
            ("", None),
            ("\n", None),
        ] {
            assert_eq!(parse_pid(text.as_bytes()), expected, "{text:?}");
        }
        assert_eq!(parse_pid(&[b'1'; 4_096]), None);
        assert_eq!(parse_pid(b"\xff"), None);
    }

    #[test]
    fn is_alive_is_true_for_this_process_and_false_for_invalid_pids() {
        assert!(is_alive(std::process::id()));
        assert!(!is_alive(0));
        assert!(!is_alive(u32::MAX));
    }
}
