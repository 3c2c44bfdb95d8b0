//! Starts the phone page, and pairs a browser with it.
//! Spec: §11 "The phone page"

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use messaging_core::code::Code;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_web::{WebListenAddress, WebSettings};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::computer::control::logout;
use crate::computer::protected_folders::FolderAccessRequest;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::CliOutput;
use crate::terminal::{qr, screen};

pub(crate) const PORT: u16 = 7_424;
/// The risk of a listener that other programs can take over.
pub(crate) const EXPOSED: &str = "while the page is down, another program here could take its place and collect the browsers' tokens.";
const POLL: Duration = Duration::from_millis(25);

/// Serves the page with these settings. If that fails, returns to the earlier ones.
pub(crate) async fn start(
    context: &CliContext,
    link: &DaemonLink<'_>,
    home: &Path,
    settings: &WebSettings,
) -> Result<(), CliError> {
    // The server unpairs every browser if its port is taken. No token went to a new port, so
    // refuse that one here.
    if let WebListenAddress::Port(port) = settings.listen
        && WebSettings::last_used(home).is_some_and(|last| last.listen != settings.listen)
        && let Err(error) = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
    {
        let error_message = format!("cannot listen on port {port}: {error}");
        return Err(
            CliError::new(Code::InvalidState, error_message).with_remedy("choose another --port.")
        );
    }

    let earlier = WebSettings::read(home).unwrap_or_default();
    let folder_access_request = FolderAccessRequest::write(context);
    save_and_reload(link, home, Some(settings)).await?;
    if let Err(fault) = wait_until_serving(context, link).await {
        // Do not return to the address that just failed.
        save_and_reload(
            link,
            home,
            earlier.as_ref().filter(|earlier| earlier.listen != settings.listen),
        )
        .await?;
        return Err(fault);
    }

    folder_access_request.wait(context).await;
    logout::offer_lingering(context).await;
    Ok(())
}

/// Stores the settings, and has the daemon restart or stop the server.
async fn save_and_reload(
    link: &DaemonLink<'_>,
    home: &Path,
    settings: Option<&WebSettings>,
) -> Result<(), CliError> {
    WebSettings::write(home, settings).map_err(unusable_settings_error)?;
    link.call::<call::WebReload>(&Nothing {}).await.map(drop)
}

/// Waits until the server has reported to the daemon.
async fn wait_until_serving(context: &CliContext, link: &DaemonLink<'_>) -> Result<(), CliError> {
    let deadline = Instant::now() + context.timeout();
    loop {
        let state = link.call::<call::WebList>(&Nothing {}).await?;
        let timeout_error =
            || (Instant::now() >= deadline).then(|| "the page's server did not start".to_owned());
        match state.error.or_else(timeout_error) {
            _ if state.serving => return Ok(()),
            Some(why) => {
                return Err(CliError::new(Code::InvalidState, one_line(&why, 600))
                    .with_remedy("fix the cause, or choose another --port or --socket."));
            }
            None => sleep(POLL).await,
        }
    }
}

/// Makes a pairing code, and shows it.
pub(crate) async fn pair(context: &CliContext, home: &Path) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let settings = WebSettings::read(home).map_err(unusable_settings_error)?.ok_or_else(|| {
        CliError::new(Code::InvalidState, "the page is off")
            .with_remedy("run `messaging web start`.")
    })?;
    // The daemon may have just started.
    wait_until_serving(context, &link).await?;
    let pairing = link.call::<call::WebPair>(&Nothing {}).await?;
    let code = pairing.code.expose();
    let page_url = settings.url();
    let url = format!("{page_url}#pair={code}");
    let qr_code =
        screen::size().and_then(|(_, rows)| qr::render_qr_code(&context.screen, rows, &url));
    let text = format!(
        "{}{url}\nOr open {page_url} and type the code {code}\nIt pairs one browser within two minutes. That browser can then act as you.\n",
        qr_code.unwrap_or_default(),
    );
    let report =
        CliOutput::new(json!({"url": url, "code": code, "expires": pairing.expires}), text);
    Ok(match settings.origin {
        Some(_) => report,
        None => report.with_note(
            "Only this computer can open that address. For a phone, run `messaging phone`.",
        ),
    })
}

pub(crate) fn unusable_settings_error(error: io::Error) -> CliError {
    CliError::local_failure(
        format!("cannot use the page's settings: {error}"),
        "run `messaging web start` with its flags again.",
    )
}
