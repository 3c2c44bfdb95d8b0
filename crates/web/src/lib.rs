//! The server of the phone page, `messaging web serve`.
//! Spec: §11 "The phone page"
//!
//! This crate is internal. The server is a client of `admin.sock`, and stores no secret but its push
//! key: the daemon keeps the pairings, and checks the token of every request.
//!
//! `http` checks and routes requests, `api` answers those that need the daemon with the views of [`page`], and
//! `delivery` sends the notifications that `push` encrypts. The page's files are in `assets/`.
#![forbid(unsafe_code)]

mod api;
mod delivery;
mod environment;
mod http;
pub mod page;
mod push;
mod recent_answers;
mod settings;

use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use messaging_client::{Client, ClientError, Place, Socket};
use messaging_ipc::call;
use messaging_ipc::methods::session::Register;
use messaging_ipc::methods::web::ReportServer;
use messaging_ipc::scalars::Str;
use messaging_runtime::local;
use tokio::net::TcpListener;
use tokio::task::LocalSet;

use api::WebApi;
use delivery::WebPushQueue;
pub use delivery::push_failures;
use http::WebServer;
use push::WebPushSender;
pub use settings::{WebListenAddress, WebSettings};

/// How many times a taken port is tried, 100 ms apart. The previous server may still be exiting.
const BIND_TRIES: u32 = 20;

/// What the server needs.
pub struct WebServerOptions {
    /// The daemon's home.
    pub home: PathBuf,
    /// The daemon's sockets.
    pub place: Place,
    /// The registration of the mailbox that the person writes from.
    pub mailbox: Register,
    /// The setting `web.pushLocal`.
    pub push_local: bool,
}

enum WebListener {
    Port(TcpListener),
    Socket(local::LocalListener),
}

/// Serves the page until the daemon goes away. A failure to start is reported to the daemon.
///
/// Errors: the daemon cannot be used.
pub fn serve(options: WebServerOptions) -> Pin<Box<dyn Future<Output = Result<(), ClientError>>>> {
    // An `async fn` would be compiled in its caller's crate, which is optimised.
    Box::pin(async move {
        let (client, mut events) = Client::connect(&options.place, Socket::Admin).await?;
        let start_result = start(&options).await;
        let error = start_result.as_ref().err();
        let report = ReportServer {
            error: error.and_then(|error| Str::cut(&error.to_string())),
            port_taken: error.is_some_and(|error| error.kind() == io::ErrorKind::AddrInUse),
        };
        client.call::<call::WebReport>(&report).await?;
        let Ok((settings, listener, pusher)) = start_result else { return Ok(()) };
        let pusher = Rc::new(pusher);
        let api = WebApi::new(options.place, options.mailbox, Rc::clone(&pusher));
        let server = Rc::new(WebServer::new(&settings, api));
        let accept_loop = async {
            match listener {
                WebListener::Port(tcp) => server.accept(async || Ok(tcp.accept().await?.0)).await,
                WebListener::Socket(socket) => server.accept(async || socket.accept().await).await,
            }
        };
        let tasks = LocalSet::new();
        tokio::select! {
            () = tasks.run_until(accept_loop) => {}
            () = WebPushQueue::new(&options.home, &client, &pusher).forward(tokio::io::stdin()) => {}
            _ = events.next() => {}
        }
        Ok(())
    })
}

async fn start(
    options: &WebServerOptions,
) -> io::Result<(WebSettings, WebListener, WebPushSender)> {
    let settings = WebSettings::read(&options.home)?.ok_or(io::ErrorKind::NotFound)?;
    let pusher = WebPushSender::open(&options.home, &settings, options.push_local)?;
    let listener = match &settings.listen {
        WebListenAddress::Port(port) => WebListener::Port(bind(*port).await?),
        WebListenAddress::Socket(path) => {
            let listen_error = |why: &dyn std::fmt::Display| {
                io::Error::other(format!("cannot listen on {}: {why}", path.display()))
            };
            if local::connect(path).await.is_ok() {
                return Err(listen_error(&"another program listens there"));
            }
            WebListener::Socket(
                local::LocalListener::bind(path, 0o600, None)
                    .map_err(|error| listen_error(&error))?,
            )
        }
    };
    environment::apply_saved_environment(&options.home)?;
    Ok((settings, listener, pusher))
}

async fn bind(port: u16) -> io::Result<TcpListener> {
    let mut tries = 1;
    loop {
        match TcpListener::bind((std::net::Ipv4Addr::LOCALHOST, port)).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries < BIND_TRIES => {}
            bound => {
                return bound.map_err(|error| {
                    io::Error::new(error.kind(), format!("cannot listen on port {port}: {error}"))
                });
            }
        }
        tries += 1;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
