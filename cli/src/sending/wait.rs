//! Waits for the delivery stage that `--wait` names.
//! Spec: §8.4

use clap::ValueEnum;
use messaging_core::stage::{Stage, Track};
use messaging_ipc::event::Event;
use messaging_ipc::scalars::SessionKey;
use messaging_ipc::shapes::SendResult;
use tokio::time::{Instant, timeout_at};

use crate::context::DaemonLink;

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
        match timeout_at(until, link.events.next()).await {
            Ok(Some(Event::Delivery { key: of, envelope_id, stage, code, .. })) if of == *key => {
                if let Some(result) =
                    results.iter_mut().find(|result| result.envelope_id == envelope_id)
                {
                    result.stage = stage;
                    result.code = code;
                }
            }
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => return false,
        }
    }
}
