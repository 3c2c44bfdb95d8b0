//! Finds the region in the files of the AWS CLI, which a run with a temporary home cannot see.
//! Spec: §11 "Shares"

use std::path::PathBuf;

use super::{ProviderError, SettingsReader, Variables, refuse_variables, settings_path, value_of};

/// The variable that wins over the files.
pub const REGION: &str = "AWS_REGION";
pub(crate) const PROFILE: &str = "AWS_PROFILE";

/// The variables and the settings of a profile that replace a region's usual host.
const ENDPOINT_VARIABLES: [&str; 4] = [
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_BEDROCK_RUNTIME",
    "AWS_USE_DUALSTACK_ENDPOINT",
    "AWS_USE_FIPS_ENDPOINT",
];
const ENDPOINT_SETTINGS: [&str; 4] =
    ["endpoint_url", "services", "use_dualstack_endpoint", "use_fips_endpoint"];

/// Returns the two files, each with the variable that names it. The second overrides the first.
pub fn files(variables: &Variables) -> Result<[(&'static str, PathBuf); 2], ProviderError> {
    let locate = |name, usual| settings_path(variables, name, usual).map(|file| (name, file));
    Ok([
        locate("AWS_CONFIG_FILE", ".aws/config")?,
        locate("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")?,
    ])
}

pub(crate) fn region(variables: &Variables) -> Option<&str> {
    value_of(variables, REGION).or(value_of(variables, "AWS_DEFAULT_REGION"))
}

/// Copies the profile's region into the variables, unless they have one.
///
/// Errors: AWS's settings name another host, and the harness has no address of its own.
pub(crate) fn add_region(
    variables: &mut Variables,
    has_base_url: bool,
    reader: SettingsReader<'_>,
) -> Result<(), ProviderError> {
    let name = value_of(variables, PROFILE).unwrap_or("default");
    let mut profile = Variables::new();
    for (_, file) in files(variables)? {
        profile.extend(parse_profile(&reader.read(&file)?, name));
    }

    if !has_base_url {
        refuse_variables(variables, ENDPOINT_VARIABLES)?;
        refuse_variables(&profile, ENDPOINT_SETTINGS)?;
    }
    if let Some(region) = region(variables).or(value_of(&profile, "region")) {
        variables.insert(REGION.to_owned(), region.to_owned());
    }
    Ok(())
}

fn parse_profile(text: &str, profile: &str) -> Variables {
    let mut settings = Variables::new();
    let mut is_in_profile = false;
    // A line such as `s3 =` starts an indented block for one service.
    let mut block_indent = None;
    for line in text.lines() {
        let indent = line.len() - line.trim_start().len();
        let line = line.split(['#', ';']).next().unwrap_or_default().trim();
        if let Some(header) = line.strip_prefix('[') {
            let header = header.trim_end_matches(']').trim();
            let name = header.strip_prefix("profile ").unwrap_or(header);
            is_in_profile = name.trim().trim_matches(['"', '\'']) == profile;
            block_indent = None;
        } else if let Some((name, value)) = line.split_once('=')
            && is_in_profile
            && block_indent.is_none_or(|outer| indent <= outer)
        {
            block_indent = value.is_empty().then_some(indent);
            settings.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
        }
    }
    settings
}
