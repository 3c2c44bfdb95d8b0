//! Tells the person that another device could not decrypt their messages.
//! Spec: §5 "Post-quantum sealing"

use messaging_core::code::Code;
use messaging_core::ids::MachineId;
use messaging_store::StoreError;

use super::Alert;
use crate::engine::DaemonEngine;
use crate::store::notices;
use crate::transport::receipts::is_undecrypted;
use crate::turn::ctx::Ctx;

/// Raises an alert if `code` says that `from` lacks a key, unless the last one about it is still unseen.
pub(crate) fn rejected(
    engine: &DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    from: &MachineId,
    code: Option<Code>,
) -> Result<(), StoreError> {
    let Some(device) = engine.realm.device(from).filter(|_| is_undecrypted(code)) else {
        return Ok(());
    };
    let at = cx.wall();
    let source = format!("nokey_{from}");
    notices::forget_seen(cx.tx, &format!("a_{source}"))?;

    let text = format!(
        "{}@{} could not decrypt what you sent. Once `messaging doctor` passes there, send again what \
         `messaging sent` shows as rejected, or a chat as refused. Task results, cancels and channel changes are resent for you.",
        device.person, device.label
    );
    super::alert(
        engine,
        cx,
        Alert { source, person: Some(device.person.clone()), device: None, text, at },
    )
}
