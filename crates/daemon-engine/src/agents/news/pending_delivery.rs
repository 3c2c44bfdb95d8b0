//! Delays receipts until a session's hooks confirm that the text was sent to the model.
//! Spec: §11 "After-tool delivery"
//!
//! In a session with hooks, an acknowledgement is an *offer*. The item's stage advances at once on
//! this device, so that the item is not shown twice, but its sender gets no receipt yet. Confirming
//! an offer sends the receipt. Retracting an offer returns the entry to the news.

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::stage::Stage;
use messaging_store::StoreError;

use crate::engine::DaemonEngine;
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::news::{self, NewsRow, NewsRowKind};
use crate::store::sessions::{SessionId, SessionRow};
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// Records an offer for an item that moved to `stage`. With `None`, only a pointer to the item is
/// offered.
pub(crate) fn record_offered_item(
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    stage: Option<Stage>,
) -> Result<(), StoreError> {
    let is_guarded = item.consent == Some(ConsentClass::Guarded);
    let row = NewsRow {
        stages: stage.map(|stage| (item.stage, stage)),
        guarded_from: is_guarded.then(|| item.from_person.clone()),
        ..NewsRow::new(NewsRowKind::Item, item.id)
    };
    news::add_offered(cx.tx, item.session, &row)
}

/// Removes these entries from the news, unless they are newer than `as_of`.
pub(crate) fn mark_entries_offered(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    ids: &[Ulid],
    as_of: Option<u64>,
) -> Result<(), StoreError> {
    for row in news::pending_entries(cx.tx, session.id)? {
        if !ids.contains(&row.id) || as_of.is_some_and(|as_of| row.seq > as_of) {
            continue;
        }
        news::delete(cx.tx, row.seq)?;
        if session.hooks {
            let entry = super::entry_from_row(engine, cx, &row)?;
            let guarded_from = entry.as_ref().and_then(super::guarded_requester).cloned();
            news::add_offered(cx.tx, session.id, &NewsRow { guarded_from, ..row })?;
        }
    }
    Ok(())
}

/// A filter on a session's offers. The default selects all.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PendingDeliveryFilter<'a> {
    pub(crate) up_to: Option<u64>,
    pub(crate) peer: Option<&'a PersonId>,
}

/// Removes the selected offers and returns them, oldest first.
fn take(
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    selection: PendingDeliveryFilter<'_>,
) -> Result<Vec<NewsRow>, StoreError> {
    let mut rows = news::offered_entries(cx.tx, session)?;
    rows.retain(|row| {
        selection.up_to.is_none_or(|up_to| row.seq <= up_to)
            && selection.peer.is_none_or(|peer| row.guarded_from.as_ref() == Some(peer))
    });
    for row in &rows {
        news::delete(cx.tx, row.seq)?;
    }
    Ok(rows)
}

/// Sends the receipts for offers that the model received.
pub(crate) fn confirm(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    selection: PendingDeliveryFilter<'_>,
) -> Result<(), StoreError> {
    for row in take(cx, session, selection)? {
        if let Some((_, stage)) = row.stages
            && let Some(item) = inbox::by_id(cx.tx, &row.id)?
        {
            let stage =
                if stage == Stage::Read { ReceiptStage::Read } else { ReceiptStage::HandedToAgent };
            receipts::send(engine, cx, &item.from_device, &Receipt::of(item.id, stage))?;
        }
    }
    Ok(())
}

/// Returns offers to the news, because the model may not have received them.
pub(crate) fn retract(
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    selection: PendingDeliveryFilter<'_>,
) -> Result<(), StoreError> {
    let rows = take(cx, session, selection)?;
    for row in rows.iter().filter(|row| row.kind != NewsRowKind::Item) {
        news::add(cx.tx, session, row.kind, row.id)?;
    }
    // Newest first, so that an item that was offered twice ends at its earliest stage.
    for row in rows.iter().rev().filter(|row| row.kind == NewsRowKind::Item) {
        let Some(item) = inbox::by_id(cx.tx, &row.id)? else { continue };
        match row.stages {
            // Showing it again would invite a second answer.
            _ if item.state.is_declined || inbox::was_answered(cx.tx, &item)? => {}
            Some((was, _)) => inbox::apply(cx.tx, &item.id, ItemEvent::Retracted(was))?,
            None => inbox::apply(cx.tx, &item.id, ItemEvent::PointerRetracted)?,
        }
    }
    cx.mark_session_changed(session);
    Ok(())
}
