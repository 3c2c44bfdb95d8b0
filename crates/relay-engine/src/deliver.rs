//! Delivery: from committed rows to frames on the recipient's link.
//! Spec: §7 "Delivery"

mod ack;
mod frame_cache;
mod pump;
mod schedule;

pub(crate) use frame_cache::FrameCache;
pub(crate) use schedule::{DeliveryScheduler, FirstDelivery};
