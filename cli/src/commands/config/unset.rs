//! `messaging config unset`.
//! Spec: §8.5

use super::file::ConfigFile;
use super::keys::Key;
use crate::context::Context;
use crate::fault::Fault;
use crate::render::Report;

/// Reset a setting to its default
///
/// Examples:
///   messaging config unset log.level
///   messaging config unset wake.hosts.api
///
/// See also: messaging config get, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Unset {
    /// Setting name, such as log.level
    #[arg(value_name = "KEY")]
    key: String,
}

impl Unset {
    pub(crate) fn run(self, context: &Context) -> Result<Report, Fault> {
        let key = Key::editable(&self.key)?;
        let changed = ConfigFile::change(&context.home()?, &key, None)?;
        Ok(super::set::report(&key, &key.default_value(), changed))
    }
}
