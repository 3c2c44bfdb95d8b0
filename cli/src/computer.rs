//! This computer's installation: the daemon's process, its folder and settings, and their health.
//! Spec: §11

pub(crate) mod config_file;
pub(crate) mod control;
pub(crate) mod harness_setup;
pub(crate) mod health;
pub(crate) mod home;
pub(crate) mod network;
pub(crate) mod phone_page;
pub(crate) mod protected_folders;
pub(crate) mod status_report;
pub(crate) mod tailscale;
pub(crate) mod uninstall;
