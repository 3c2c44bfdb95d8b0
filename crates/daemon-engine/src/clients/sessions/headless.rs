//! Keeps a headless run, such as `claude -p` in a script, from inheriting a window's address and mail (R72).
//! Spec: §8.2 "Sessions"

use messaging_core::ids::SessionName;
use messaging_store::{StoreError, StoreReader};

use crate::store::inbox;
use crate::store::session_origins::{self, AddressHolder};
use crate::store::sessions::{self, SessionId, SessionRow};

/// A registration by a headless run.
#[derive(Clone, Debug)]
pub(crate) struct HeadlessRun {
    /// The addresses for which a wake command may have started it.
    woken_names: Vec<SessionName>,
    /// Whether it has its folder's name, to which people write when they mean the folder's next window.
    is_named_after_folder: bool,
}

impl HeadlessRun {
    /// `woken` are the sessions whose wake commands have just run.
    pub(crate) fn new(
        view: &StoreReader<'_>,
        woken: impl Iterator<Item = SessionId>,
        is_named_after_folder: bool,
    ) -> Result<Self, StoreError> {
        let mut woken_names = Vec::new();
        for session in woken {
            let row = sessions::get(view, session)?;
            let is_waiting = |row: &SessionRow| row.kept_at.is_some() && row.closed_at.is_none();
            woken_names.extend(row.filter(is_waiting).map(|row| row.name));
        }
        Ok(Self { woken_names, is_named_after_folder })
    }

    /// Whether it may take over a kept session. `is_resumed` means that its conversation had that address before.
    pub(super) fn may_take_over(
        &self,
        view: &StoreReader<'_>,
        kept: &SessionRow,
        is_resumed: bool,
    ) -> Result<bool, StoreError> {
        if self.woken_names.contains(&kept.name) {
            return Ok(true);
        }
        Ok(session_origins::get(view, kept.id)?.holder == AddressHolder::HeadlessRun
            && (is_resumed
                || !self.is_named_after_folder
                || sessions::finished(view)?.contains(kept)))
    }

    /// Whether a running session has mail that waits for its folder's next window.
    pub(super) fn must_leave_mail(
        &self,
        view: &StoreReader<'_>,
        session: &SessionRow,
    ) -> Result<bool, StoreError> {
        Ok(self.is_named_after_folder && inbox::count_unread(view, session.id)? > 0)
    }
}

/// Returns what holds an address after a registration. `run` is `None` for a window.
pub(super) fn holder_of(run: Option<&HeadlessRun>, name: &SessionName) -> AddressHolder {
    match run {
        None => AddressHolder::Window,
        Some(run) if run.woken_names.contains(name) => AddressHolder::WokenRun,
        Some(_) => AddressHolder::HeadlessRun,
    }
}
