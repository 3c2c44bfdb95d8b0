//! The agents that run in the background: workers, offers and shares.
//! Spec: §11

pub(crate) mod offers;
pub(crate) mod shares;
pub(crate) mod workers;
