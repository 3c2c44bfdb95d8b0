//! Prevents a Mac's idle sleep while the person is away, so that their phone still reaches it.
//! Spec: §11 "Activity and approvals"

use std::process::{Child, Command, Stdio};

/// A process that keeps the computer awake until this is dropped.
pub(crate) struct SleepInhibitor(Child);

impl SleepInhibitor {
    /// Starts it. Returns `None` on other systems.
    pub(crate) fn start() -> Option<Self> {
        let mut command = Command::new("/usr/bin/caffeinate");
        // With `-w` it also ends if the daemon is killed.
        command.args(["-i", "-w", &std::process::id().to_string()]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        cfg!(target_os = "macos").then(|| command.spawn().ok())?.map(Self)
    }
}

impl Drop for SleepInhibitor {
    fn drop(&mut self) {
        // An error means that it has ended already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
