//! The client of a directory realm: what a device believes of a key directory, and what it does there itself.
//! Spec: §15.9
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A pure machine: frames, answers of the account service and time go in; frames, errands, records to keep and events come
//! out. Nothing is believed that was not verified against a tree head that was adopted.
//!
//! # Driving it
//! [`DirectoryClient::open`] goes on from what a store [`Kept`]. Each method takes a [`Step`] and puts its [`Effect`]s there;
//! [`Pins`] say which realm it is. [`DirectoryClient::wants`] says what a connection is for.
//! # Asking it
//! [`DirectoryClient::view`] is the realm for a verifier, [`DirectoryClient::read`] has persons read, and
//! [`DirectoryClient::begin`] does what this device can do there: an [`Act`], which ends in an [`Event`].
//! # Inside
//! `heads` adopts tree heads, `equivocation` compares them, `reads` persons at them, `issuer` finds the account service's keys;
//! `own` and `standing` are this device, `jobs` what it was asked to do, `statement` its key, `watches` whom it follows; `line` is
//! the connection.
#![forbid(unsafe_code)]

mod acts;
mod alarm;
mod anchors;
mod binding;
mod client;
mod discoverable;
mod equivocation;
mod heads;
mod issuer;
mod jobs;
mod line;
mod login;
mod own;
mod persons;
mod pins;
mod reads;
mod sign_in;
mod stamp;
mod statement;
mod step;
mod watches;
mod web;

pub use acts::{Act, Done, Event, JobId, LoginFor, Refused, Replacing};
pub use alarm::{Alarm, AlarmKind};
pub use binding::{BindingState, Seat, Via, Visit};
pub use client::DirectoryClient;
pub use jobs::{Newcomer, ShownLink};
pub use login::{LoginPurpose, LoginState};
pub use persons::Freshness;
pub use pins::{Difference, Pins};
pub use sign_in::Shown;
pub use step::{Effect, Kept, PersonRow, Record, Step};
pub use web::{WebAnswer, WebAsk, WebId};
