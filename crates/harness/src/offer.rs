//! Offers: addresses at which each task starts a worker.
//! Spec: §11 "Offers"
//!
//! `file` stores what each offer runs. `serve` reads the daemon's state, `decide` turns that into
//! actions, and `result` sends a worker's work back.

mod decide;
mod file;
mod result;
mod serve;

pub use file::{Offer, Offers, Requester, Unusable};
pub use serve::run;
