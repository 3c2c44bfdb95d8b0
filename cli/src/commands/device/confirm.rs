//! `messaging device confirm`.
//! Spec: §4 "Confirmed devices"

use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use serde_json::json;

use crate::context::CliContext;
use crate::error::CliError;
use crate::people::devices::confirming::{self, Fingerprint};
use crate::terminal::render::CliOutput;

/// Confirm that a new device is yours, or a trusted colleague's
///
/// An admin can invite any computer under any name. So a device under your name that you did not invite counts as a
/// colleague, and trust does not reach a colleague's device that they did not invite, until you confirm it. Your other
/// devices learn of your yes.
///
/// Compare the fingerprint with what `messaging identity show` prints on that device. A script must name the fingerprint.
///
/// Examples:
///   messaging device confirm
///   messaging device confirm bob@laptop
///   messaging device confirm 3f2a-91c0-77de --yes
///
/// See also: messaging device list, messaging team remove
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DeviceConfirmArgs {
    /// Its label, PERSON@LABEL or fingerprint [default: ask about each that waits]
    #[arg(value_name = "DEVICE")]
    device: Option<String>,
}

impl DeviceConfirmArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        // This comes first, so that a device that joins between the two calls does not pass for a confirmed one.
        let own = link.call::<call::DeviceList>(&Nothing {}).await?.devices;
        let mut waiting = confirming::waiting(&link).await?;
        let typed = self.device.as_deref().map(str::trim);
        let fingerprint = typed.and_then(|text| text.parse::<Fingerprint>().ok());
        match (&fingerprint, typed) {
            (Some(fingerprint), _) => {
                waiting = fingerprint.find(&waiting).into_iter().cloned().collect()
            }
            (None, Some(typed)) => waiting.retain(|new| {
                typed.eq_ignore_ascii_case(new.label.as_str())
                    || typed.eq_ignore_ascii_case(&confirming::name(new))
            }),
            (None, None) => {}
        }

        if waiting.is_empty() {
            // A script may run twice, or the person's other device may have been first.
            if let Some(fingerprint) = &fingerprint
                && own.iter().filter(|own| own.current && fingerprint.is_of(&own.device)).count()
                    == 1
            {
                return Ok(CliOutput::new(json!({"confirmed": []}), "already confirmed\n"));
            }

            let which = if typed.is_some() { "no such device" } else { "no device" };
            return Err(CliError::new(
                Code::NotFound,
                format!("{which} is waiting to be confirmed"),
            )
            .with_remedy("see `messaging status`."));
        }
        // Anybody can choose a label.
        if context.globals.yes && fingerprint.is_none() {
            return Err(CliError::usage(
                "--yes confirms a device only by its fingerprint",
                "run `messaging identity show` on that device, and pass the fingerprint that it prints.",
            ));
        }
        confirming::ask_about_each(context, &link, &waiting).await
    }
}
