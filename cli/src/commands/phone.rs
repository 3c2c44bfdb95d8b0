//! `messaging phone`.
//! Spec: §11 "The phone page"

use std::path::Path;

use messaging_web::{WebListenAddress, WebSettings};

use crate::computer::phone_page;
use crate::computer::tailscale::{TailscaleCli, TailscaleRoute};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt::plan;
use crate::terminal::render::CliOutput;

const NEEDED: &str = "install Tailscale (https://tailscale.com/download) on this computer and on \
                      your phone, sign both in to one account, and run this again. For another \
                      tunnel, see `messaging web start --help`.";

/// Set up your phone to answer and steer your agents
///
/// Serves the phone page inside your Tailscale network, and shows a QR code that pairs the phone. It shows a plan and
/// asks once. This computer and the phone both need Tailscale. Run it again for a new code.
///
/// Examples:
///   messaging phone
///   messaging phone --port 7424
///
/// See also: messaging web list, messaging web stop, messaging away
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct PhoneArgs {
    /// Listen on this port of 127.0.0.1 [default: a socket in messaging's folder on Linux, else 7424]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: Option<u16>,
}

impl PhoneArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let home = context.home()?;
        if self.serve_via_tailscale(context, &home).await?.is_none() {
            return Ok(CliOutput::declined());
        }

        let pairing = phone_page::pair(context, &home).await?;
        Ok(pairing.with_note(
            "Next: turn on Tailscale on the phone, and scan the code. On an iPhone, add the page \
             to the Home Screen first, and type the code there.",
        ))
    }

    /// Serves the page through Tailscale, and returns its settings; `None` if the person declines.
    pub(super) async fn serve_via_tailscale(
        &self,
        context: &CliContext,
        home: &Path,
    ) -> Result<Option<WebSettings>, CliError> {
        let tailscale = TailscaleCli::find(context).map_err(|fault| fault.with_remedy(NEEDED))?;
        let name = tailscale.name().await?;
        let link = context.connect().await?;

        let last_settings = WebSettings::last_used(home);
        let previous_route =
            last_settings.as_ref().map(|settings| TailscaleRoute::to_page(&settings.listen));
        let listen_address = self.choose_listen_address(home, last_settings);
        let origin = Some(format!("https://{name}"));
        let opening = tailscale
            .plan_route(name, TailscaleRoute::to_page(&listen_address), previous_route.as_ref())
            .await?;
        let settings = WebSettings { listen: listen_address, origin, tailscale: true };
        let settings_changed =
            WebSettings::read(home).unwrap_or_default().as_ref() != Some(&settings);

        let mut steps = vec![format!(
            "Serve the page at {}, inside your tailnet, whenever the daemon runs",
            settings.url()
        )];
        steps.extend(opening.as_ref().map(|opening| opening.describe_step()));
        steps.push(
            "A browser that you pair can act as you, and run commands here through your agents."
                .to_owned(),
        );
        if matches!(settings.listen, WebListenAddress::Port(_)) {
            steps.push(format!("Warning: {}", phone_page::EXPOSED));
        }
        if (settings_changed || opening.is_some()) && !plan::confirm(context, &steps).await? {
            return Ok(None);
        }

        // The page starts first, so that Tailscale never forwards to another program's port.
        phone_page::start(context, &link, home, &settings).await?;
        if let Some(opening) = opening {
            opening.apply().await?;
        }
        Ok(Some(settings))
    }

    fn choose_listen_address(&self, home: &Path, last: Option<WebSettings>) -> WebListenAddress {
        match (self.port, last) {
            (Some(port), _) => WebListenAddress::Port(port),
            (None, Some(last)) if last.tailscale => last.listen,
            // Tailscale's Mac apps are sandboxed, and cannot open our socket.
            _ if cfg!(any(target_os = "macos", windows)) => {
                WebListenAddress::Port(phone_page::PORT)
            }
            _ => WebListenAddress::Socket(WebSettings::folder(home).join("page.sock")),
        }
    }
}
