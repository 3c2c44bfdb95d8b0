//! Builds the event loop on which commands run.
//! Spec: §11

use crate::error::CliError;

pub(crate) fn build_runtime() -> Result<tokio::runtime::Runtime, CliError> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| {
        CliError::local_failure(format!("cannot start the event loop: {error}"), "try again later.")
    })
}
