//! The seat of a worker, which its keeper holds for every program below it.
//! Spec: §11 "Workers"

use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_core::ids::SessionName;
use messaging_runtime::family::Family;

use super::{Found, Record, folder, path_of, read, remove, scope};

/// The variable that names the worker to the programs below its keeper.
pub const VARIABLE: &str = "MESSAGING_WORKER";

/// The files of a worker's seat. Dropping it removes them.
#[derive(Debug)]
pub struct WorkerSeat(Vec<PathBuf>);

impl WorkerSeat {
    /// Writes the seat with this process as its host, and a copy under the worker's name for
    /// programs that cannot see their ancestors. `None` if no folder is private.
    #[must_use]
    pub fn take(place: &Place, record: &Record) -> Option<Self> {
        let folder = folder::of(place).filter(|folder| folder::prepare(folder))?;
        let mut paths = vec![named_path(&folder, &record.name)];
        paths.extend(scope(place).map(|scope| path_of(&folder, &scope, record.server, 1)));
        let seat = Self(paths);
        seat.0.iter().try_for_each(|path| record.write(path))?;
        Some(seat)
    }
}

impl Drop for WorkerSeat {
    fn drop(&mut self) {
        self.0.iter().for_each(|path| remove(path));
    }
}

fn named_path(folder: &Path, name: &SessionName) -> PathBuf {
    folder.join(format!("worker.{name}.seat"))
}

/// Finds the seat that [`VARIABLE`] names.
#[must_use]
pub fn named(place: &Place) -> Option<Found> {
    let name = SessionName::parse(&std::env::var(VARIABLE).ok()?).ok()?;
    let path = named_path(&folder::of(place).filter(|folder| folder::is_usable(folder))?, &name);
    Some(Found { record: read(&path)?, shown: path.with_extension("shown") })
}

/// Returns this process as a seat records it, also without a process table.
pub(crate) fn this_process() -> messaging_runtime::family::Process {
    let unknown = messaging_runtime::family::Process { pid: std::process::id(), start: 0 };
    Family::mine().map_or(unknown, |family| family.me)
}
