//! `messaging link`: adds this device to an account with approval from another device.
//! Spec: §11, §15.9 "Approving a device by link", §15.3

use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::ids::RelayUrl;
use messaging_ipc::call;
use messaging_ipc::methods::device::{Link as Params, Linked};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Binding, DeviceStatus};

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::people::account::realm::ensure_joined;
use crate::people::account::sign_in::describe_identity;
use crate::people::account::staging::SignInStep;
use crate::people::devices::inviter::InvitingDevice;
use crate::people::devices::{DeviceLabelArgs, history};
use crate::terminal::qr;
use crate::terminal::render::{CliOutput, KeyValueList, format_future_time, safe_line};
use crate::terminal::screen::{self, OutputSettings};

/// Add this device to your account, with approval from another of your devices
///
/// Use this where you do not want to sign in, such as on a server. Prints a link, which is not secret. Give the link to
/// `messaging approve` on a signed-in device. Both devices show six digits and a fingerprint: compare them to be sure
/// that you approve the right device. This command waits up to ten minutes for the approval.
///
/// After success, a personal team from `messaging init` is archived, under archive/ in messaging's folder.
///
/// Examples:
///   messaging link
///   messaging link relay.example --label build-server --kind server
///   messaging link --no-wait --json
///
/// See also: messaging approve, messaging login, messaging device list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct LinkArgs {
    /// Host name or URL of the key directory's relay, if this messaging folder has not joined one yet
    #[arg(value_name = "DIRECTORY", value_parser = messaging_core::input::relay_url)]
    directory: Option<RelayUrl>,
    #[command(flatten)]
    named: DeviceLabelArgs,
    /// Print the link and exit; the daemon keeps waiting for approval
    #[arg(long)]
    no_wait: bool,
}

/// The instructions for the approving device.
const NEXT: &str = "Next: run `messaging approve` on a signed-in device and give it the link. \
                    Check that it shows the same digits and fingerprint.";

/// The interval for polling the daemon's binding state. The daemon polls the directory once a
/// second.
const AGAIN: Duration = Duration::from_secs(1);

impl LinkArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let step = if self.directory.is_some() { SignInStep::Start } else { SignInStep::Continue };
        step.run(context, async |context| self.link_device(context).await).await
    }

    async fn link_device(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if !ensure_joined(context, &link, self.directory.clone(), "link").await? {
            return Ok(CliOutput::declined());
        }

        let device = link.call::<call::DeviceStatus>(&Nothing {}).await?;
        let (label, kind) = self.named.resolve_label_and_kind(&device)?;
        let params = Params { label, kind };
        let link_result = link.call::<call::DeviceLink>(&params).await.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::InvalidState,
                "check `messaging device status`: only a device without an account can be linked. \
                 `messaging login status` finishes an approved link.",
            )
        })?;
        if self.no_wait {
            // Colleagues can then ask as soon as the device has joined. `login status` tries again.
            let _ = CliMailbox::of(context, None)?.open(&link).await;
            let text = render_link(&context.screen, screen::size(), &link_result);
            return Ok(CliOutput::of(&link_result, text).with_note(NEXT));
        }

        let prompt_screen =
            OutputSettings { color: context.screen.color, ..OutputSettings::for_questions() };
        let rows = screen::prompt_terminal_size();
        context.print_to_stderr(&render_link(&prompt_screen, rows, &link_result));
        context.print_to_stderr(&format!("{NEXT}\n"));

        let binding_future = async {
            loop {
                let device = link.call::<call::DeviceStatus>(&Nothing {}).await?;
                if is_bound(&device) {
                    return Ok(device);
                }
                if messaging_runtime::clock::wall() > link_result.expires {
                    return Err(CliError::new(
                        Code::Expired,
                        "the link was not approved within ten minutes",
                    )
                    .with_remedy("run `messaging link` again for a new link."));
                }
                tokio::time::sleep(AGAIN).await;
            }
        };
        let device = context.with_progress("waiting for the other device", binding_future).await?;

        let text = describe_identity(context, &link).await?;
        if crate::terminal::prompt::can_ask() {
            InvitingDevice::OfLink.offer_as_approver(context, &link).await;
        }
        history::offer_links(context, &link, |_| true).await;
        Ok(CliOutput::of(&device, text)
            .with_note("Next: find people with `messaging people search <name>`."))
    }
}

fn is_bound(device: &DeviceStatus) -> bool {
    matches!(device.binding, Binding::Bound | Binding::AttestDue)
}

/// Renders the link on one unbroken line, its QR code if that fits, and the values to compare.
fn render_link(screen: &OutputSettings, size: Option<(usize, usize)>, linked: &Linked) -> String {
    let link = safe_line(linked.link.expose());
    let qr_code =
        size.and_then(|(_, rows)| qr::render_qr_code(screen, rows, &link)).unwrap_or_default();
    let mut facts = KeyValueList::default();
    facts.add("Digits", linked.sas.as_str());
    facts.add("Fingerprint", &linked.fingerprint);
    facts.add("Ends", format_future_time(screen, linked.expires));
    format!("{link}\n{qr_code}{}", facts.render(screen))
}
