//! Connects to a running daemon and prints its status.
//!
//! Run it with `cargo run -p messaging-client --example status -- ~/.messaging`.
#![allow(clippy::print_stdout, reason = "an example")]

use std::error::Error;
use std::path::Path;

use messaging_client::{Client, Place, Socket};
use messaging_ipc::call;
use messaging_ipc::params::Nothing;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let home = std::env::args_os().nth(1).ok_or("usage: status HOME")?;
    let (client, _events) = Client::connect(&Place::home(Path::new(&home)), Socket::Agent).await?;
    let status = client.call::<call::DaemonStatus>(&Nothing {}).await?;
    println!("messagingd {} (pid {}): {:?}", status.version, status.pid, status.state);
    Ok(())
}
