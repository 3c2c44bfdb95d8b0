//! A progress line on stderr for slow steps.
//! Spec: §11

use std::future::Future;
use std::io::Write as _;
use std::time::Duration;

use messaging_actions::text::truncate_to_width;

use crate::terminal::screen;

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
        write(&redraw(frame, &name(), screen::prompt_terminal_width()));
        if let Ok(done) = tokio::time::timeout(FRAME, pinned_future.as_mut()).await {
            return done;
        }
    }
    // Unreachable, because the cycle never ends.
    pinned_future.await
}

/// Returns the text that replaces the progress line. It leaves the last column free, because a line that wraps cannot be replaced.
fn redraw(frame: &str, name: &str, columns: usize) -> String {
    let line = truncate_to_width(&format!("{frame} {name}"), columns.saturating_sub(1));
    format!("\r{line}\u{1b}[K")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_progress_line_never_wraps() {
        assert_eq!(redraw("|", "sending", 10), "\r| sending\u{1b}[K");
        assert_eq!(redraw("|", "sending!", 10), "\r| sendin…\u{1b}[K");
        assert_eq!(redraw("|", "世界世界", 10), "\r| 世界世…\u{1b}[K");
    }
}
