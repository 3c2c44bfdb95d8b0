//! The loop: wait for a key or an update, change the state, draw.

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use messaging_actions::feed::OverviewFeed;
use messaging_actions::time::LocalTimeFormatter;
use messaging_actions::workers;
use messaging_client::Place;
use messaging_core::ids::Label;
use messaging_ipc::methods::session::Register;
use messaging_ipc::shapes::A2aObject;
use messaging_runtime::clock::SystemClock;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{Event, MouseEventKind};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use crate::app::TuiApp;
use crate::backend::{TuiActionRunner, TuiBackend};
use crate::bindings::TuiEnvironment;
use crate::keyboard::{KeyboardInput, KeyboardReader, TerminalMode};
use crate::other_teams::{self, TuiTeams};
use crate::saver::AttachmentSaver;
use crate::{drafts, draw};

/// Saves a message's parts to a folder, reports its progress as text, and returns the file names or
/// an error message. It may block.
pub type SaveAttachmentsFn =
    fn(&Place, &Path, &A2aObject, &mut dyn FnMut(String)) -> Result<Vec<String>, String>;

/// What the interface needs from its program.
#[derive(Debug)]
pub struct TuiOptions {
    /// The home folder, for tau's contact requests.
    pub home: PathBuf,
    /// Where the daemon's sockets are.
    pub place: Place,
    /// The registration of the mailbox from which the person writes to agents.
    pub mailbox: Register,
    /// Whether to use colour.
    pub color: bool,
    /// Saves attachments.
    pub save: SaveAttachmentsFn,
    /// The name of the home's team, if the person is in several.
    pub team: Option<Label>,
    /// Their other teams with their homes, starting with the next.
    pub other_teams: Vec<(Label, PathBuf)>,
}

/// Why the interface closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TuiExitReason {
    /// The person quit.
    Quit,
    /// The person wants to see their next team.
    NextTeam,
    /// Ctrl-C or a signal.
    Interrupted,
}

/// How long queued actions may take after the screen has closed.
const LAST_ACTS: Duration = Duration::from_secs(2);

/// Runs the interface until the person quits. The caller checks that the person runs it, and not an agent.
///
/// Errors: the terminal cannot be set up or written to.
pub fn run(options: TuiOptions) -> Pin<Box<dyn Future<Output = io::Result<TuiExitReason>>>> {
    // An `async fn` would be compiled in its caller's crate, which is optimised.
    Box::pin(async move {
        let (acts, queued) = mpsc::unbounded_channel();
        let (want, wanted) = watch::channel(None);
        let (tell, mut updates) = mpsc::unbounded_channel();
        let backend = TuiBackend {
            feed: OverviewFeed::new(options.home.clone(), options.place.clone()),
            actor: TuiActionRunner::new(
                options.home.clone(),
                options.mailbox,
                AttachmentSaver { save: options.save, place: options.place, updates: tell.clone() },
            ),
        };
        let mut watchers = JoinSet::new();
        for (index, (_, home)) in options.other_teams.iter().enumerate() {
            watchers.spawn(other_teams::watch(index, home.clone(), tell.clone()));
        }
        let backend = tokio::spawn(backend.serve(queued, wanted, tell));

        let mut keyboard = KeyboardReader::open(TerminalMode::Screen)?;
        // Buffered, so that a frame is one write and does not flicker.
        let mut terminal = Terminal::new(CrosstermBackend::new(io::BufWriter::with_capacity(
            1 << 16,
            io::stdout(),
        )))?;
        let clock = SystemClock::start();
        let mut app = TuiApp::new(LocalTimeFormatter::local(), options.color);
        app.around = TuiEnvironment {
            folder: workers::current_folder(),
            harnesses: workers::installed_harnesses(),
            tmux: workers::tmux_socket(),
        };
        app.teams =
            TuiTeams::new(options.team, options.other_teams.into_iter().map(|(name, _)| name));
        app.drafts = drafts::load(&options.home);

        let mut ticker = tokio::time::interval(Duration::from_secs(1));
        ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut is_changed = true;
        let exit_result = loop {
            if is_changed && !keyboard.has_more() {
                if let Err(error) = terminal.draw(|frame| draw::draw_screen(&mut app, frame)) {
                    break Err(error);
                }
                is_changed = false;
            }
            for act in app.take_acts() {
                // Ignore the error: if the backend is gone, the `select!` below ends the loop.
                let _ = acts.send(act);
            }
            let content_request = app.content_request();
            if *want.borrow() != content_request {
                want.send_replace(content_request);
            }
            if app.has_quit() {
                break Ok(if app.teams.wants_next {
                    TuiExitReason::NextTeam
                } else {
                    TuiExitReason::Quit
                });
            }
            tokio::select! {
                biased;
                input = keyboard.next() => match input {
                    KeyboardInput::Event(Event::Mouse(mouse)) if mouse.kind == MouseEventKind::Moved => continue,
                    KeyboardInput::Event(Event::FocusGained) => drop(terminal.size().and_then(|size| terminal.resize(size.into()))),
                    KeyboardInput::Event(event) => app.on_event(&event, clock.now()),
                    KeyboardInput::Interrupt | KeyboardInput::End => break Ok(TuiExitReason::Interrupted),
                },
                update = updates.recv() => match update {
                    Some(update) => app.update(update, clock.now()),
                    None => break Err(io::Error::other("the connection to the daemon failed")),
                },
                _ = ticker.tick() => app.tick(clock.now()),
            }
            is_changed = true;
        };

        let save_result = drafts::save(&options.home, &app.unsent_drafts());
        // Skip the terminal's `drop`, which would panic if it printed to a closed terminal.
        std::mem::forget(terminal);
        drop((keyboard, acts));
        let _ = tokio::time::timeout(LAST_ACTS, backend).await;
        save_result.and(exit_result)
    })
}
