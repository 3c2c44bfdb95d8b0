//! The loop: wait for a key or an update, change the state, draw.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_client::Place;
use messaging_ipc::params::session::Register;
use messaging_ipc::shapes::A2aObject;
use messaging_runtime::clock::SystemClock;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{Event, MouseEventKind};
use tokio::sync::{mpsc, watch};

use crate::app::App;
use crate::backend::{Actor, Backend};
use crate::draw;
use crate::feed::Feed;
use crate::keyboard::{Input, Keyboard, Mode};
use crate::saver::Saver;
use crate::time::Clock;

/// Writes a message's parts to a folder, reports its progress as text, and returns the names or the reason why not. It may block.
pub type Save =
    fn(&Place, &Path, &A2aObject, &mut dyn FnMut(String)) -> Result<Vec<String>, String>;

/// What the interface needs from its program.
#[derive(Debug)]
pub struct Options {
    /// The home folder, for tau's contact requests.
    pub home: PathBuf,
    /// Where the daemon's sockets are.
    pub place: Place,
    /// Registers the mailbox from which the person writes to agents.
    pub mailbox: Register,
    /// Whether to use colour.
    pub color: bool,
    /// Saves attachments.
    pub save: Save,
}

/// Why the interface closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The person quit.
    Quit,
    /// Ctrl-C or a signal.
    Interrupted,
}

/// How long queued acts may take after the screen has closed.
const LAST_ACTS: Duration = Duration::from_secs(2);

/// Runs the interface until the person quits. The caller checks that the person runs it, and not an agent.
///
/// Errors: the terminal cannot be set up or written to.
pub async fn run(options: Options) -> io::Result<End> {
    let (acts, queued) = mpsc::unbounded_channel();
    let (want, wanted) = watch::channel(None);
    let (tell, mut updates) = mpsc::unbounded_channel();
    let backend = Backend {
        feed: Feed::new(options.home.clone(), options.place.clone()),
        actor: Actor::new(
            options.home,
            options.mailbox,
            Saver { save: options.save, place: options.place, updates: tell.clone() },
        ),
    };
    let backend = tokio::spawn(backend.serve(queued, wanted, tell));
    let mut keyboard = Keyboard::open(Mode::Screen)?;
    // Buffered, so that a frame is one write and does not flicker.
    let mut terminal =
        Terminal::new(CrosstermBackend::new(io::BufWriter::with_capacity(1 << 16, io::stdout())))?;
    let clock = SystemClock::start();
    let mut app = App::new(Clock::local(), options.color);
    let mut is_changed = true;
    let end = loop {
        if is_changed && !keyboard.has_more() {
            terminal.draw(|frame| draw::frame(&mut app, frame))?;
            is_changed = false;
        }
        for act in app.take_acts() {
            // A backend that is gone ends the loop below.
            let _ = acts.send(act);
        }
        let wanted = app.wanted();
        if *want.borrow() != wanted {
            want.send_replace(wanted);
        }
        if app.has_quit() {
            break End::Quit;
        }
        tokio::select! {
            biased;
            input = keyboard.next() => match input {
                Input::Event(Event::Mouse(mouse)) if mouse.kind == MouseEventKind::Moved => continue,
                Input::Event(event) => app.handle(&event, clock.now()),
                Input::Interrupt | Input::End => break End::Interrupted,
            },
            update = updates.recv() => {
                app.update(update.ok_or_else(|| io::Error::other("the connection to the daemon failed"))?, clock.now());
            }
        }
        is_changed = true;
    };
    drop((terminal, keyboard, acts));
    let _ = tokio::time::timeout(LAST_ACTS, backend).await;
    Ok(end)
}
