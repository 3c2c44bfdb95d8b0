//! `messaging approve`.
//! Spec: §11, §15.3 "Approving a device by link"

use messaging_core::code::Code;
use messaging_core::directory::LinkRequest;
use messaging_core::keys::fingerprint;
use messaging_core::limits::TICKET_CHARS;
use messaging_ipc::call;
use messaging_ipc::methods::device::{Approve as Params, ApproveAsk, ApprovePreview};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Sas;

use crate::context::CliContext;
use crate::error::CliError;
use crate::input::PastedInput;
use crate::people::account::sign_in;
use crate::people::devices::{device_kind_name, history};
use crate::terminal::prompt;
use crate::terminal::render::{CliOutput, KeyValueList};
use crate::terminal::screen::TextStyle;

/// Approve another of your devices, using the link that it shows
///
/// Shows the request, a six-digit code and the new device's fingerprint. Compare both with the new device's screen,
/// then type the digits. An approved device can read and write as you.
///
/// To answer an agent's request, use `messaging allow` instead.
///
/// Without a terminal, the digits are read from standard input, after the link if the link is given there too.
///
/// Examples:
///   messaging approve
///   messaging approve messaging-link.eyJkZXZpY2UiOiJ4In0
///   messaging approve < link-and-digits
///
/// See also: messaging link, messaging device list, messaging device remove
#[derive(Debug, Default, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ApproveArgs {
    /// Device link from `messaging link` [default: prompt, or the first line of standard input]
    #[arg(value_name = "LINK")]
    link: Option<String>,
}

impl ApproveArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let pasted_link = match self.link.as_deref() {
            Some(text) if text.parse::<crate::input::item::PendingRequestRef>().is_ok() => {
                let error_message =
                    "`approve` takes the link of a new device, and this looks like a request's id";
                return Err(CliError::usage(
                    error_message,
                    "answer a request with `messaging allow`.",
                ));
            }
            None | Some("-") => PastedInput::read::<LinkRequest>("Link: ", false).await,
            Some(text) => PastedInput::of(text),
        };
        let link = pasted_link.extract_secret::<LinkRequest>()?;
        let daemon = context.connect_for(sign_in::POLL_TIMEOUT).await?;
        let preview = ApprovePreview { link: link.clone(), sas: None };
        let approval_request = daemon.call::<call::DeviceApprovePreview>(&preview).await?;
        let existing_devices = daemon.call::<call::DeviceList>(&Nothing {}).await?.devices;
        let is_label_taken =
            existing_devices.iter().any(|one| one.current && one.label == approval_request.label);
        context.print_required_facts(|_| describe_link_request(&approval_request, is_label_taken));
        let digits = read_input_line("Six-digit code shown on the new device: ").await?;
        let digits: String = digits.chars().filter(|c| !c.is_whitespace() && *c != '-').collect();
        let sas = Sas::parse(&digits).map_err(|_| {
            CliError::usage("the code must be six digits; nothing was done", "run it again.")
        })?;
        let approved = daemon.call::<call::DeviceApprove>(&Params { link, sas }).await;
        let approve_result = approved.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::InvalidRequest,
                "check the new device's screen again; if it shows different digits, do not \
                 approve it.",
            )
            .with_remedy_for_code(
                Code::BindingInvalid,
                "if you approved an earlier link from that device, run `messaging login` there.",
            )
        })?;
        if history::may_offer(context) {
            let deadline = messaging_runtime::clock::wall().plus(60_000);
            history::offer_when_joined(context, &daemon, deadline, |id| {
                *id == approve_result.device
            })
            .await;
        }

        let report = CliOutput::of(&approve_result, format!("approved {}\n", approve_result.label));
        Ok(report.with_note(
            "Next: check the new device. If it is not ready within a minute, run `messaging login \
             status` there.",
        ))
    }
}

/// Reads one line from a terminal prompt, or else from standard input.
async fn read_input_line(question: &str) -> Result<String, CliError> {
    if prompt::can_ask() {
        return prompt::ask(question).await;
    }
    prompt::read_piped_line(TICKET_CHARS).await.ok_or_else(|| {
        CliError::usage(
            "there is no terminal to prompt on, and standard input has ended; nothing was done",
            "run the command in a terminal, or give the link and the digits on standard input, \
             one per line.",
        )
    })
}

/// Describes the link's request, with the digits and fingerprint that the new device also shows.
fn describe_link_request(ask: &ApproveAsk, is_taken: bool) -> KeyValueList {
    let mut facts = KeyValueList::default();
    facts.add("New device", format!("{} ({})", ask.label, device_kind_name(ask.kind)));
    if is_taken {
        let duplicate_label_warning = "another of your devices has this label; to change it, run \
                                       `messaging link --label NAME` on the new device";
        facts.add_styled("Label", duplicate_label_warning, TextStyle::Warn);
    }
    facts.add("Digits", ask.sas.as_str());
    facts.add("Fingerprint", fingerprint(&ask.device));
    facts.add("Compare", "both with the new device's screen, and stop if they differ");
    facts
}
