//! The table of calls that follows the daemon.
//! Spec: §8.2
//!
//! **A row's types may be replaced in any version**, when its method gains a member. This is the only part of the crate that may
//! break a program. The types themselves stay public and stable, so a program that needs a fixed row can implement
//! [`Call`](crate::call::Call) with them, or use the frozen tables in [`crate::call`] and [`crate::latest::call`].

pub mod call;
