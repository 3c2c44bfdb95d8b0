//! Compares the latency of X-Wing mail with that of classical mail. Both are padded.
//!
//! Short rounds of each kind alternate, so that both meet the same disk and the same load.

use std::path::Path;
use std::time::Duration;

use messaging_loadgen::steal::CpuTicks;
use messaging_testkit::programs::{
    BlockingAdminClient, DaemonProcess, RelayProcess, TestRunError, WAIT_TIMEOUT, until,
};
use serde_json::json;

use super::{MailLatencies, measure, ms, percentile};

/// The messages of one round.
const ROUND: usize = 40;

pub(super) fn compare(
    messages: usize,
    pause: Duration,
    place: &Path,
) -> Result<String, TestRunError> {
    let ticks = CpuTicks::now();
    let mut classical = MailLatencies::default();
    let mut hybrid = MailLatencies::default();
    for done in (0..messages).step_by(ROUND) {
        for (rotates, times) in [(false, &mut classical), (true, &mut hybrid)] {
            let team = |relay: &RelayProcess,
                        sender: &mut BlockingAdminClient,
                        reader: &mut BlockingAdminClient| {
                admit(relay, [sender, reader], rotates)
            };
            measure(ROUND.min(messages - done), pause, place, team, times)?;
        }
    }

    let mut text = format!("{messages} messages of each kind, medians\n");
    for ((name, classical), (_, hybrid)) in classical.named().into_iter().zip(hybrid.named()) {
        let [classical, hybrid] = [classical, hybrid].map(|times| ms(percentile(times, 50)));
        let ratio = hybrid / classical;
        text += &format!(
            "send to {name:<9}  classical {classical:.2} ms, X-Wing {hybrid:.2} ms: {ratio:.2} times\n"
        );
    }
    Ok(format!(
        "{text}The goal for shown is at most 1.25 times.\n{}",
        ticks.steal_since().warning()
    ))
}

/// Has a third device add both daemons to its team. They are classical unless they then rotate.
fn admit(
    relay: &RelayProcess,
    mut ends: [&mut BlockingAdminClient; 2],
    rotates: bool,
) -> Result<(), TestRunError> {
    let folder = tempfile::tempdir()?;
    let founder = DaemonProcess::start(&std::env::current_exe()?, &folder.path().join("c"))?;
    let mut admin = founder.ipc()?;
    admin.call(
        "team.create",
        &json!({"relay": relay.url(), "team": "bench", "person": "carol", "label": "c"}),
    )??;
    let team = connected(&mut admin)?["realm"]["id"].take();

    for (ipc, (person, label)) in ends.iter_mut().zip([("alice", "a"), ("bob", "b")]) {
        let pair = json!({"relay": relay.url(), "team": team, "person": person, "label": label});
        let mut member = ipc.call("team.pair", &pair)??;
        member.as_object_mut().ok_or("no member")?.remove("card");
        admin.call("team.add", &member)??;
        ipc.call("team.claim", &json!({}))??;
        connected(ipc)?;
        if rotates {
            ipc.call("identity.rotateEnc", &json!({}))??;
        }
    }

    let hybrid = if rotates { 3 } else { 1 };
    for ipc in ends {
        until("the keys to be known", WAIT_TIMEOUT, || {
            Ok((connected(ipc)?["encryption"]["postQuantum"] == hybrid).then_some(()))
        })?;
    }
    Ok(())
}

/// Returns a daemon's status once it is connected.
fn connected(ipc: &mut BlockingAdminClient) -> Result<serde_json::Value, TestRunError> {
    until("the connection", WAIT_TIMEOUT, || {
        let status = ipc.call("daemon.status", &json!({}))??;
        Ok((status["relay"]["state"] == "connected").then_some(status))
    })
}
