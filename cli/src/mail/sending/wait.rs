//! Waits for the delivery stage that `--wait` names.
//! Spec: §8.4

use std::time::Duration;

use clap::ValueEnum;
use messaging_core::code::Code;
use messaging_core::stage::{Stage, Track};
use messaging_ipc::event::Event;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::SendResult;
use tokio::time::{Instant, timeout_at};

use crate::context::DaemonLink;
use crate::mail::waiting;

const HELD_CHECK: Duration = Duration::from_secs(1);

/// The delivery stage that a send waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum AwaitedDeliveryStage {
    /// The message is on the recipient's device.
    Delivered,
    /// The agent has read the message.
    Read,
    /// The agent has replied.
    Replied,
}

/// Waits until each message reaches the wanted stage or a final one, such as a refusal. Returns
/// false on timeout.
pub(super) async fn wait_for_stage(
    link: &mut DaemonLink<'_>,
    key: &SessionKey,
    results: &mut [&mut SendResult],
    wanted: AwaitedDeliveryStage,
    until: Instant,
) -> bool {
    let target_stage = match wanted {
        AwaitedDeliveryStage::Delivered => Stage::Delivered,
        AwaitedDeliveryStage::Read => Stage::Read,
        AwaitedDeliveryStage::Replied => Stage::Replied,
    };
    loop {
        let has_reached_target = |stage: Stage| {
            stage.is_final() || stage.rank(Track::Mail) >= target_stage.rank(Track::Mail)
        };
        if results.iter().all(|result| has_reached_target(result.stage)) {
            return true;
        }
        // No event says that the person has discarded a held message.
        let is_held = results.iter().any(|result| result.waiting.is_some());
        let next_check = if is_held { until.min(Instant::now() + HELD_CHECK) } else { until };
        match timeout_at(next_check, link.events.next()).await {
            Ok(Some(Event::Delivery { key: of, envelope_id, stage, code, .. })) if of == *key => {
                if let Some(result) =
                    results.iter_mut().find(|result| result.envelope_id == envelope_id)
                {
                    result.stage = stage;
                    result.code = code;
                    result.waiting = None;
                }
            }
            Ok(Some(_)) => {}
            Err(_) if next_check < until => {
                for result in results.iter_mut() {
                    if waiting::is_discarded(link, result.envelope_id).await {
                        result.stage = Stage::Rejected;
                        result.code = Some(Code::Declined);
                        result.waiting = None;
                    }
                }
            }
            Ok(None) | Err(_) => return false,
        }
    }
}
