//! Layer 0: the turn context that every function receives, and the engine's inputs and effects.
//!
//! Owns the open calls, the clock check and the store's health. Uses only the store and the configuration.

pub(crate) mod calls;
pub(crate) mod clock;
pub(crate) mod ctx;
pub(crate) mod input;
pub(crate) mod store_health;
