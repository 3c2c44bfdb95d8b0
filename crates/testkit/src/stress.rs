//! Relay stress tests: kills under load, a thundering herd of reconnects, and malformed frames.
//! Spec: §7 "Store failures", "Limits", "Delivery"; §12
//!
//! [`kills`] and [`reconnect`] use the real program, and [`frame_fuzz`] uses an in-process relay. Their
//! reports list the invariant violations.

pub mod frame_fuzz;
pub mod kills;
pub mod reconnect;

mod mutate;

use std::time::Duration;

use crate::team_device::LoadgenError;

/// A runtime for clients.
fn runtime() -> Result<tokio::runtime::Runtime, LoadgenError> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    Ok(builder.worker_threads(2).thread_name("siege").enable_all().build()?)
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}
