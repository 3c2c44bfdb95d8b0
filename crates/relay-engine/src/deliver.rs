//! Delivery: from committed rows to frames on the recipient's link.
//! Spec: §7 "Delivery"

mod ack;
mod pump;
mod schedule;
mod shelf;

pub(crate) use schedule::{Deliveries, First};
pub(crate) use shelf::Shelf;
