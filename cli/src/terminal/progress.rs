//! A progress line on stderr for slow steps.
//! Spec: §11

use std::future::Future;
use std::io::Write as _;
use std::time::Duration;

/// A step shorter than this shows nothing.
const DISPLAY_DELAY: Duration = Duration::from_millis(400);
const FRAME: Duration = Duration::from_millis(100);
const FRAMES: [&str; 4] = ["|", "/", "-", "\\"];

/// Awaits `step`. If `shown` is set and the step is slow, displays a spinner with its name.
pub(crate) async fn show_progress_during<T>(
    name: impl Fn() -> String,
    shown: bool,
    step: impl Future<Output = T>,
) -> T {
    if !shown {
        return step.await;
    }
    let mut pinned_future = std::pin::pin!(step);
    if let Ok(done) = tokio::time::timeout(DISPLAY_DELAY, pinned_future.as_mut()).await {
        return done;
    }
    let _line = ProgressLineGuard;
    for frame in FRAMES.iter().cycle() {
        write(&format!("\r{frame} {}\u{1b}[K", name()));
        if let Ok(done) = tokio::time::timeout(FRAME, pinned_future.as_mut()).await {
            return done;
        }
    }
    // Unreachable, because the cycle never ends.
    pinned_future.await
}

/// A guard that clears the progress line on drop, even if the wait is cancelled.
struct ProgressLineGuard;

impl Drop for ProgressLineGuard {
    fn drop(&mut self) {
        clear_line();
    }
}

/// Erases the progress line.
pub(crate) fn clear_line() {
    write("\r\u{1b}[K");
}

fn write(text: &str) {
    let mut stderr = std::io::stderr();
    // Ignore a closed stderr.
    let _ = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}
