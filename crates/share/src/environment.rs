//! Picks the few of the owner's variables that a harness gets.
//! Spec: §11 "Shares"

pub(crate) use messaging_harness::provider::{HOME, Variables};
use messaging_runtime::command;

/// The proxy and certificate variables.
pub(crate) const NETWORK: &[&str] = &[
    "ALL_PROXY",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
    "CODEX_CA_CERTIFICATE",
    "NODE_EXTRA_CA_CERTS",
    "NODE_USE_SYSTEM_CA",
    "SSL_CERT_*",
];

/// Returns the variables that match a pattern, in any case. A pattern may have one `*`.
pub(crate) fn select(environment: &Variables, patterns: &[&str]) -> Variables {
    let mut selected = environment.clone();
    selected.retain(|name, value| !value.is_empty() && matches(name, patterns));
    selected
}

pub(crate) fn matches(name: &str, patterns: &[&str]) -> bool {
    let name = name.to_ascii_uppercase();
    patterns.iter().any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start) && name.ends_with(end),
        None => name.eq_ignore_ascii_case(pattern),
    })
}

/// Returns the variables that any program needs, such as `PATH` and the locale.
pub(crate) fn system_variables(environment: &Variables) -> Variables {
    let variables = command::inherited(|name| {
        select(environment, &[name]).into_values().next().map(Into::into)
    });
    variables
        .into_iter()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}
