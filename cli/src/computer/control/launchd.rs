//! Loads a launchd agent from its file.
//! Spec: §8.1 "Process"

use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(250);
/// How many pauses a job may take to leave. launchd kills it after the file's `ExitTimeOut` of 20 s.
const UNLOAD_PAUSES: u32 = 100;
/// How many pauses launchd may refuse the label after that. About five seconds have been reported.
const LOAD_PAUSES: u32 = 40;

/// Starts the agent `label` as its `file` describes it now, and returns whether launchd accepted it.
/// `launchctl` runs that program, and returns whether it succeeded.
///
/// launchd keeps the description that it has loaded, and `kickstart` would run that one. So the
/// job is removed first. `bootout` returns before the job has left, and `bootstrap` fails until then.
pub(super) fn load(
    domain: &str,
    label: &str,
    file: &str,
    launchctl: impl Fn(&[&str]) -> bool,
    sleep: impl Fn(Duration),
) -> bool {
    let job = format!("{domain}/{label}");
    let is_loaded = || launchctl(&["print", &job]);
    let bootstrap = || launchctl(&["bootstrap", domain, file]);
    if !is_loaded() {
        return bootstrap();
    }

    // The status is ignored, because a job that is slow to leave makes it a failure.
    launchctl(&["bootout", &job]);
    retry(UNLOAD_PAUSES, || !is_loaded(), &sleep) && retry(LOAD_PAUSES, bootstrap, sleep)
}

fn retry(pauses: u32, attempt: impl Fn() -> bool, sleep: impl Fn(Duration)) -> bool {
    attempt()
        || (0..pauses).any(|_| {
            sleep(PAUSE);
            attempt()
        })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Loads a new file into a model of launchd, and returns whether the new job runs. An old job
    /// leaves `leaves` seconds after `bootout`, and its label is refused for `lingers` more.
    fn runs_the_new_file(has_old_job: bool, leaves: u64, lingers: u64) -> bool {
        let elapsed = Cell::new(Duration::ZERO);
        let is_booted_out = Cell::new(false);
        let is_new = Cell::new(false);
        let has_passed =
            |seconds| !has_old_job || (is_booted_out.get() && elapsed.get().as_secs() >= seconds);
        let launchctl = |arguments: &[&str]| match arguments {
            ["print", "gui/501/label"] => !has_passed(leaves),
            ["bootout", "gui/501/label"] => {
                is_booted_out.set(true);
                leaves == 0
            }
            ["bootstrap", "gui/501", "file"] => {
                is_new.set(has_passed(leaves + lingers));
                is_new.get()
            }
            other => panic!("{other:?}"),
        };

        let sleep = |pause: Duration| elapsed.set(elapsed.get() + pause);
        assert_eq!(load("gui/501", "label", "file", launchctl, sleep), is_new.get());
        is_new.get()
    }

    #[test]
    fn launchd_runs_the_rewritten_file_however_slowly_the_old_job_leaves() {
        assert!(runs_the_new_file(false, 0, 0));
        for (leaves, lingers) in [(0, 0), (0, 5), (3, 0), (20, 5)] {
            assert!(runs_the_new_file(true, leaves, lingers), "{leaves} {lingers}");
        }
    }

    #[test]
    fn a_job_or_label_that_stays_is_a_failure_and_not_a_hang() {
        assert!(!runs_the_new_file(true, 3_600, 0));
        assert!(!runs_the_new_file(true, 0, 3_600));
    }
}
