//! Says why the relay connection fails at present.
//! Spec: §11

use messaging_ipc::shapes::{Cause, DaemonStatus, RelayState, RelayView};

/// Returns the last relay error, unless it predates the current connection.
pub(crate) fn current_relay_error(relay: &RelayView) -> Option<&str> {
    let is_of_now = relay.state != RelayState::Connected || relay.last_error_at >= relay.since;
    if is_of_now { relay.last_error.as_deref() } else { None }
}

/// Returns the cause of [`current_relay_error`], if waiting does not fix it.
pub(crate) fn current_relay_error_cause(status: &DaemonStatus) -> Option<Cause> {
    current_relay_error(&status.relay).and(status.relay_cause)
}

/// Returns the next step for [`current_relay_error`], if waiting does not fix it.
pub(crate) fn relay_remedy(status: &DaemonStatus) -> Option<&'static str> {
    current_relay_error_cause(status).map(|cause| crate::remedy::explain_relay_failure(cause).2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::time::Ms;

    #[test]
    fn status_hides_errors_from_before_the_current_connection() {
        let relay = |state, failed| RelayView {
            url: None,
            state,
            since: Some(Ms(10)),
            last_error: Some("why".to_owned()),
            last_error_at: Some(Ms(failed)),
        };
        for (state, failed, shown) in [
            (RelayState::Connected, 9, None),
            (RelayState::Connected, 10, Some("why")),
            (RelayState::Offline, 9, Some("why")),
        ] {
            assert_eq!(current_relay_error(&relay(state, failed)), shown, "{state:?} {failed}");
        }
    }
}
