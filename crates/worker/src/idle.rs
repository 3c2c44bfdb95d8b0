//! Keeps a finished worker's environment, sandbox and arguments until the person writes to it.
//! Spec: §11 "Workers"
//!
//! The last run's keeper starts the next one's, which rests. A new process holds none of that run's
//! memory or threads.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use messaging_client::blocking::Blocking;
use messaging_client::{ClientError, Socket};
use messaging_core::code::Code;
use messaging_harness::session_file;
use messaging_ipc::call::WorkerRest;
use messaging_ipc::methods::worker::{Rest, Rested, Spawn};
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::Worker;
use messaging_runtime::entropy::SystemRandom;

use super::WorkerLaunchPlan;
use super::daemon::{CALL, DaemonLocation};

/// The longest rest, in case the daemon stays away.
const LONGEST: Duration = Duration::from_secs(86_400);
/// The first and the longest delay before another attempt to reach the daemon.
const RETRY: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];
/// How soon after the daemon's start a resting keeper has reached it again.
pub const KEEPER_RECONNECT: Duration = RETRY[1].saturating_mul(2);

/// Starts the keeper of the run after `last`, and returns once the daemon knows it.
pub(super) fn start_idle_keeper(last: WorkerLaunchPlan, conversation: String) -> Option<()> {
    let next_plan = WorkerLaunchPlan {
        rests_after: Some(last.spawn.keeper_key.clone()),
        spawn: Spawn {
            worker_key: session_file::fresh_key(&mut SystemRandom)?,
            keeper_key: session_file::fresh_key(&mut SystemRandom)?,
            prompt: None,
            idempotency_key: None,
            ..last.spawn
        },
        job: last.job.with_continuation(String::new(), Some(conversation)),
        worktree: None,
        is_typed: false,
        is_titled: false,
        ..last
    };
    super::start_keeper(&next_plan).ok().map(drop)
}

/// Rests, and returns the run that the person's message has created. `None` when the rest is over.
pub(super) fn wait_for_next_run(
    mut plan: WorkerLaunchPlan,
    last_keeper: SessionKey,
) -> Option<(WorkerLaunchPlan, Worker)> {
    // Windows cannot delete a process's working folder, and no system can unmount it.
    let _ = std::env::set_current_dir("/");
    let rest_params = Rest::new(last_keeper, plan.spawn.clone());
    let deadline = Instant::now() + LONGEST;

    let [mut delay, longest] = RETRY;
    let rest_result = loop {
        let began = Instant::now();
        match call_rest(&plan.daemon, rest_params.clone(), deadline) {
            Err(error) if matches!(error.code(), Code::DaemonUnavailable | Code::Internal) => {}
            answer => break answer.ok()?,
        }
        if deadline <= Instant::now() || plan.daemon.is_home_gone() {
            return None;
        }
        delay = if began.elapsed() > longest { RETRY[0] } else { longest.min(delay * 2) };
        std::thread::sleep(delay);
    };

    let prompt = rest_result.prompt?.as_untrusted().to_owned();
    let conversation = plan.job.conversation();
    plan.subject = messaging_worktree::subject(None, Some(&prompt));
    plan.job = plan.job.with_continuation(prompt, conversation);
    Some((plan, rest_result.worker?))
}

fn call_rest(
    daemon: &DaemonLocation,
    mut rest: Rest,
    until: Instant,
) -> Result<Rested, ClientError> {
    let connect_result =
        Blocking::connect_to_any_version(&daemon.place(), Socket::Agent, Instant::now() + CALL)
            .and_then(|mut connection| connection.call::<WorkerRest>(&rest).map(|_| connection));
    // The last keeper reports its result after this line. Later lines have no reader.
    let _ = writeln!(io::stdout());

    let mut connection = connect_result?;
    connection.set_deadline(until);
    rest.wait = true;
    connection.call::<WorkerRest>(&rest)
}
