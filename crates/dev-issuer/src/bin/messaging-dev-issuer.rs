//! The program `messaging-dev-issuer`: runs a local account service until it is stopped.
#![forbid(unsafe_code)]

use std::io::Write as _;
use std::process::ExitCode;

use clap::Parser;
use messaging_core::random;
use messaging_dev_issuer::{DevIssuer, DevIssuerSettings};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::stop::StopSignal;

/// Run an account service for development, which signs tokens for anyone and can simulate failures
///
/// Listens only on 127.0.0.1, and generates new keys at each start. Its web page lists the available actions.
#[derive(Parser)]
#[command(name = "messaging-dev-issuer", version)]
struct DevIssuerArgs {
    /// Listen on this port; 0 picks a free port
    #[arg(long, default_value_t = 8090)]
    port: u16,

    /// Issue tokens for this resource, the relay's `--resource`
    #[arg(long, default_value = "https://messaging.example")]
    resource: String,

    /// Fetch the relay's service keys from this URL; required to read the account events
    #[arg(long, value_name = "URL")]
    client_keys: Option<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(DevIssuerArgs::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(
                std::io::stderr(),
                "messaging-dev-issuer: {}\nNext: choose another port with --port",
                error.kind()
            );
            ExitCode::FAILURE
        }
    }
}

async fn run(flags: DevIssuerArgs) -> std::io::Result<()> {
    let mut stop = StopSignal::listen()?;
    let seed = u64::from_le_bytes(random::bytes(&mut SystemRandom));
    let issuer = DevIssuer::start_on(flags.port, |url| DevIssuerSettings {
        seed,
        ..DevIssuerSettings::new(url, &flags.resource)
    })
    .await?;
    if let Some(url) = &flags.client_keys {
        issuer.read_client_keys_at(url);
    }
    writeln!(std::io::stdout(), "{}", issuer.url())?;
    stop.requested().await;
    Ok(())
}
