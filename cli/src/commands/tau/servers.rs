//! `messaging tau hub` and `messaging tau spine`.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use messaging_egress::IpRange;
use messaging_runtime::exit_with_parent;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_tau_hub::{TauHubError, TauHubOptions};
use messaging_tau_spine::TauSpineServerFlags;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;

/// `EX_UNAVAILABLE` of sysexits.h.
const ALREADY_RUNNING: u8 = 69;

#[derive(Debug, clap::Args)]
pub(crate) struct TauSpineArgs {
    /// IP address and port to listen on
    #[arg(long, value_name = "ADDR")]
    listen: SocketAddr,
    /// Database file; it is created if it is missing
    #[arg(long, value_name = "FILE")]
    db: PathBuf,
    /// Address range of a proxy whose header names the client (repeatable)
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    trusted_proxy: Vec<IpRange>,
    /// Header in which a trusted proxy names the client
    #[arg(long, value_name = "NAME", default_value = "X-Forwarded-For")]
    client_ip_header: String,
}

impl TauSpineArgs {
    pub(super) fn run(&self) -> ExitCode {
        exit_with_parent::parent_if_asked();
        messaging_tau_spine::main(&TauSpineServerFlags {
            listen: self.listen,
            db: self.db.clone(),
            trusted_proxies: self.trusted_proxy.clone(),
            client_ip_header: self.client_ip_header.clone(),
        })
    }
}

pub(super) fn run_hub(context: &CliContext) -> Result<ExitCode, CliError> {
    let home = context.home()?;
    let is_daemon_child = exit_with_parent::parent_if_asked();
    let file = is_daemon_child
        .then(|| JsonLogger::file(LogSeverity::Info, &home.join("logs/tau.log")).ok())
        .flatten();
    let log = file.unwrap_or_else(|| JsonLogger::stderr(LogSeverity::Info));
    log.install();
    let node = super::open(context).inspect_err(|fault| {
        if is_daemon_child {
            log.write(
                LogSeverity::Error,
                "tau.failed",
                &[("error", fault.message.as_ref().into())],
            );
        }
    })?;
    let mailbox = CliMailbox::of(context, None)?;
    let mailbox_registration = Box::new(move || {
        let registration =
            mailbox.key().and_then(|key| CliMailbox::registration(key, mailbox.name.clone()));
        registration.map_err(|fault| TauHubError {
            code: fault.code,
            message: fault.message.into(),
            next: None,
        })
    });
    if messaging_tau_hub::main(
        node,
        TauHubOptions {
            home,
            place: context.socket_location()?,
            mailbox: mailbox_registration,
            log,
        },
    )? {
        return Ok(ExitCode::SUCCESS);
    }
    let _ = writeln!(
        std::io::stderr(),
        "A tau hub is already running for this messaging folder.\nNext: see `messaging tau status`."
    );
    Ok(ExitCode::from(ALREADY_RUNNING))
}
