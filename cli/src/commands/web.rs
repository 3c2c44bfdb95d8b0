//! `messaging web`.
//! Spec: §11 "The phone page"

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_core::{input, url};
use messaging_daemon_engine::config::DaemonConfig;
use messaging_ipc::call;
use messaging_ipc::methods::web::OneBrowser;
use messaging_ipc::params::Nothing;
use messaging_runtime::exit_with_parent;
use messaging_web::{WebListenAddress, WebServerOptions, WebSettings};
use serde_json::json;

use super::phone::PhoneArgs;
use crate::computer::config_file;
use crate::computer::phone_page::{EXPOSED, PORT, pair, start, unusable_settings_error};
use crate::computer::tailscale::{self, TailscaleRoute};
use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};

/// Serve a page on which your phone answers and steers your agents
///
/// This computer serves the page, and the relay has no part in it. A paired browser acts as you.
///
/// Examples:
///   messaging web start
///   messaging web pair
///
/// See also: messaging phone, messaging ui, messaging offer, messaging device approver
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum WebCommand {
    Start(WebStartArgs),
    /// Stop serving the page; browsers stay paired
    ///
    /// Examples:
    ///   messaging web stop
    ///   messaging web stop --json
    ///
    /// See also: messaging web start, messaging web remove
    #[command(verbatim_doc_comment)]
    Stop,
    /// Show a QR code, and a code to type, that pair one browser
    ///
    /// The browser can then allow any command that an agent asks for. The code is good for two minutes.
    ///
    /// Examples:
    ///   messaging web pair
    ///   messaging web pair --json
    ///
    /// See also: messaging web list, messaging web remove
    #[command(verbatim_doc_comment)]
    Pair,
    /// Show the page's address, and list the paired browsers
    ///
    /// Examples:
    ///   messaging web list
    ///   messaging web list --json
    ///
    /// See also: messaging web pair, messaging web remove
    #[command(alias = "ls", verbatim_doc_comment)]
    List,
    /// Unpair a browser at once, and cancel the open tasks that it gave
    ///
    /// Examples:
    ///   messaging web remove iphone
    ///   messaging web rm android-2
    ///
    /// See also: messaging web list
    #[command(alias = "rm", verbatim_doc_comment)]
    Remove {
        /// The browser's name, from `messaging web list`
        #[arg(value_name = "NAME")]
        name: SessionName,
    },
    /// Serve the page; only the daemon runs this
    #[command(hide = true)]
    Serve,
}

/// Serve the page, now and after every restart
///
/// It listens on this computer only. A phone reaches it through a tunnel that ends here, such as `tailscale serve`.
/// Without flags, it uses those of the last time.
///
/// Examples:
///   messaging web start --tailscale
///   messaging web start --socket ~/.messaging/web/page.sock --origin https://desk.example.ts.net
///   messaging web start
///
/// See also: messaging web pair, messaging web stop
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WebStartArgs {
    /// Listen on this port of 127.0.0.1 [default: 7424]
    #[arg(long, value_name = "N", conflicts_with = "socket", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Listen on this Unix socket, which no other program can take over if it is in messaging's folder; needs --origin
    #[arg(long, value_name = "PATH", requires = "origin")]
    socket: Option<PathBuf>,
    /// The https address at which your tunnel shows the page
    #[arg(long, value_name = "URL")]
    origin: Option<String>,
    /// Set up `tailscale serve` as the tunnel and show a pairing code, as `messaging phone` does
    #[arg(long, conflicts_with_all = ["socket", "origin"])]
    tailscale: bool,
}

impl WebCommand {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let home = context.home()?;
        match self {
            Self::Start(start) => start.run(context, &home).await,
            Self::Stop => {
                let link = context.connect().await?;
                tailscale::close_route(
                    context,
                    WebSettings::last_used(&home).as_ref().and_then(TailscaleRoute::of_page),
                )
                .await;
                WebSettings::stop(&home).map_err(unusable_settings_error)?;
                link.call::<call::WebReload>(&Nothing {}).await?;
                Ok(CliOutput::new(json!({"serving": false}), "the page is off\n"))
            }
            Self::Pair => pair(context, &home).await,
            Self::List => list(context, &home).await,
            Self::Remove { name } => {
                let link = context.connect().await?;
                let remove_result =
                    link.call::<call::WebRemove>(&OneBrowser { name: name.clone() }).await;
                remove_result.map_err(|fault| {
                    fault.with_remedy_for_code(Code::NotFound, "see `messaging web list`.")
                })?;
                Ok(CliOutput::new(
                    json!({"removed": name}),
                    format!("{name} is no longer paired\n"),
                ))
            }
            Self::Serve => serve(context, home).await,
        }
    }
}

impl WebStartArgs {
    async fn run(self, context: &CliContext, home: &Path) -> Result<CliOutput, CliError> {
        let phone = PhoneArgs { port: self.port };
        if self.tailscale {
            return phone.run(context).await;
        }

        let link = context.connect().await?;
        let has_flags = self.port.is_some() || self.origin.is_some();
        let last = WebSettings::last_used(home);
        let settings = match &last {
            Some(last) if !has_flags => last.clone(),
            _ => self.build_settings()?,
        };
        if settings.tailscale {
            let served_settings = phone.serve_via_tailscale(context, home).await?;
            return Ok(served_settings.as_ref().map_or_else(CliOutput::declined, started_output));
        }

        start(context, &link, home, &settings).await?;
        let abandoned_settings =
            last.filter(|last| last.listen != settings.listen || last.origin != settings.origin);
        tailscale::close_route(
            context,
            abandoned_settings.as_ref().and_then(TailscaleRoute::of_page),
        )
        .await;

        let is_exposed = match &settings.listen {
            WebListenAddress::Port(_) => settings.origin.is_some(),
            WebListenAddress::Socket(path) => !path.starts_with(home),
        };
        if is_exposed {
            context.print_note(&format!(
                "Warning: {EXPOSED} Prefer --socket with a path in messaging's folder."
            ));
        }
        Ok(started_output(&settings))
    }

    fn build_settings(self) -> Result<WebSettings, CliError> {
        let listen_address = match self.socket {
            Some(_) if cfg!(windows) => {
                return Err(CliError::usage(
                    "--socket needs a Unix socket",
                    "use --port on Windows.",
                ));
            }
            Some(path) => WebListenAddress::Socket(
                std::path::absolute(path).map_err(unusable_settings_error)?,
            ),
            None => WebListenAddress::Port(self.port.unwrap_or(PORT)),
        };
        let origin = self.origin.as_deref().map(parse_origin).transpose()?;
        Ok(WebSettings { listen: listen_address, origin, tailscale: false })
    }
}

fn started_output(settings: &WebSettings) -> CliOutput {
    let url = settings.url();
    CliOutput::new(json!({"url": url}), format!("the page is served at {url}\n"))
        .with_note("Next: `messaging web pair` pairs a browser.")
}

/// Reads an origin as people paste it: with or without the scheme, and with a final slash.
fn parse_origin(typed: &str) -> Result<String, CliError> {
    let text = input::value(typed).trim_end_matches('/');
    let full_url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let is_origin_only = full_url.matches('/').count() == 2 && !full_url.contains(['?', '#', '@']);
    let origin =
        url::origin(&full_url).filter(|origin| is_origin_only && origin.starts_with("https://"));
    origin.ok_or_else(|| {
        CliError::usage(
            format!("invalid --origin \"{}\"", one_line(typed, 200)),
            "give an https address without a path, such as https://desk.example.ts.net.",
        )
    })
}

async fn list(context: &CliContext, home: &Path) -> Result<CliOutput, CliError> {
    let state = context.connect().await?.call::<call::WebList>(&Nothing {}).await?;
    let url =
        WebSettings::read(home).map_err(unusable_settings_error)?.map(|settings| settings.url());
    let status = match (&url, &state.error) {
        (None, _) => "The page is off.".to_owned(),
        (Some(url), _) if state.serving => format!("The page is served at {url}"),
        (Some(_), Some(why)) => format!("The page is not served: {}", one_line(why, 600)),
        (Some(_), None) => "The page is starting.".to_owned(),
    };
    let mut table =
        OutputTable::new(&["NAME", "PAIRED", "LAST USED", "PUSH"], "No browser is paired.");
    for browser in &state.browsers {
        table.add_row([
            TableCell::id(browser.name.as_str()),
            TableCell::new(format_past_time(&context.screen, browser.paired_at)),
            TableCell::new(format_past_time(&context.screen, browser.used_at)),
            TableCell::new(if browser.push { "on" } else { "off" }),
        ]);
    }
    let mut state_json = json!(state);
    state_json["url"] = json!(url);
    Ok(CliOutput::new(state_json, format!("{status}\n{}", table.render(&context.screen))))
}

async fn serve(context: &CliContext, home: PathBuf) -> Result<CliOutput, CliError> {
    if !exit_with_parent::parent_if_asked() {
        return Err(CliError::usage(
            "only the daemon runs this command",
            "run `messaging web start`.",
        ));
    }
    let stored_config = config_file::ConfigFile::read(&home)?.get(&[])?.unwrap_or_default();
    let push_local = DaemonConfig::read(&stored_config).is_ok_and(|(config, _)| config.push_local);
    let mailbox = CliMailbox::of(context, None)?;
    let mailbox = CliMailbox::registration(mailbox.key()?, mailbox.name)?;
    messaging_web::serve(WebServerOptions {
        home,
        place: context.socket_location()?,
        mailbox,
        push_local,
    })
    .await?;
    Ok(CliOutput::already_printed())
}

#[cfg(test)]
mod tests {
    use super::parse_origin;

    #[test]
    fn an_origin_is_https_and_has_no_path() {
        for typed in ["desk.ts.net", " https://Desk.ts.net/ ", "HTTPS://desk.ts.net:443"] {
            assert_eq!(parse_origin(typed).unwrap(), "https://desk.ts.net", "{typed}");
        }
        for typed in
            ["", "http://desk.ts.net", "desk.ts.net/page", "me@desk.ts.net", "desk.ts.net#x"]
        {
            assert!(parse_origin(typed).is_err(), "{typed}");
        }
    }
}
