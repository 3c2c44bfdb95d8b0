//! Gives the rules a read-only view of the turn.
//! Spec: §6.9 "Enforcement"

use messaging_core::time::Ms;
use messaging_store::StoreReader;

use crate::engine::DaemonEngine;
use crate::turn::ctx::TurnContext;

/// Everything on which a decision may depend.
pub(crate) struct AccessRules<'a> {
    pub(super) engine: &'a DaemonEngine,
    pub(super) view: &'a StoreReader<'a>,
    pub(super) now: Ms,
}

impl<'a> AccessRules<'a> {
    pub(super) fn of(engine: &'a DaemonEngine, cx: &'a TurnContext<'_, '_>) -> Self {
        Self { engine, view: cx.tx, now: cx.wall() }
    }
}
