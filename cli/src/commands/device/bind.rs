//! `messaging device bind`.
//! Spec: §11, §8.2, §15.9 "Binding"

use clap::ValueEnum;
use messaging_ipc::call;
use messaging_ipc::methods::device::{Bind as Params, Token};
use messaging_ipc::shapes::DeviceKind;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::account::sign_in::POLL_TIMEOUT;
use crate::people::devices::DeviceLabelArgs;
use crate::terminal::prompt;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Bind this device to an account with a token from the account service
///
/// This is for hosts and tests, which get their own token; people use `messaging login`. The token is secret, so it is
/// read from standard input or a hidden prompt. It is used once and not stored.
///
/// Examples:
///   messaging device bind < token
///   messaging device bind --label build-server --kind server < token
///
/// See also: messaging login, messaging device status
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
#[command(mut_arg("label", |arg| arg.help("Set this device's label [default: the current label]")))]
pub(crate) struct DeviceBindArgs {
    #[command(flatten)]
    named: DeviceLabelArgs<BindDeviceKindArg>,
}

/// The kind of a device, including one that a host runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum BindDeviceKindArg {
    Laptop,
    Server,
    JellyHost,
    Other,
}

/// The maximum length of a token, in characters.
const CHARS: usize = 8_192;

impl DeviceBindArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let token = read_token().await?;
        let link = context.connect_for(POLL_TIMEOUT).await?;
        let kind = self.named.kind.map(|kind| match kind {
            BindDeviceKindArg::Laptop => DeviceKind::Laptop,
            BindDeviceKindArg::Server => DeviceKind::Server,
            BindDeviceKindArg::JellyHost => DeviceKind::JellyHost,
            BindDeviceKindArg::Other => DeviceKind::Other,
        });
        let params = Params { token, label: self.named.label, kind };
        let bind_result = link.call::<call::DeviceBind>(&params).await?;
        let mut facts = KeyValueList::default();
        facts.add("Person", &bind_result.person).add("Device", bind_result.device);
        let report = CliOutput::of(&bind_result, facts.render(&context.screen));
        Ok(report.with_note(
            "Next: run `messaging status` to see when the keys are published in the directory.",
        ))
    }
}

async fn read_token() -> Result<Token, CliError> {
    let text = if prompt::can_ask() {
        prompt::ask_secret("Token: ").await?
    } else {
        // Unreadable input counts as empty, because errors about a token are fixed texts.
        prompt::read_piped_line(CHARS).await.unwrap_or_default()
    };
    Token::parse(text.trim()).map_err(|_| {
        CliError::usage(
            "there is no token on standard input",
            "run `messaging device bind < token`.",
        )
    })
}
