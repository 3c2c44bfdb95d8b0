//! `messaging config unset`.
//! Spec: §8.5

use crate::computer::config_file::ConfigFile;
use crate::computer::config_file::keys::SettingName;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Reset a setting to its default
///
/// Examples:
///   messaging config unset log.level
///   messaging config unset wake.hosts.api
///
/// See also: messaging config get, messaging daemon restart
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ConfigUnsetArgs {
    /// Setting name, such as log.level
    #[arg(value_name = "KEY")]
    key: String,
}

impl ConfigUnsetArgs {
    pub(crate) fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let key = SettingName::parse_editable(&self.key)?;
        let changed = ConfigFile::set_or_remove_key(&context.home()?, &key, None)?;
        Ok(super::set::report_setting(&key, &key.default_value(), changed))
    }
}
