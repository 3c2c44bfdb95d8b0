//! Gives each worktree its variables, among them ten ports of its own.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::path::Path;

use messaging_runtime::files::{self, IoResultExt as _};
use serde::{Deserialize, Serialize};

use crate::records::{self, WorktreeRecordFile};
use crate::{Worktree, lock_folder};

/// The ports to give out. No common system takes those of outgoing connections from here.
const PORTS: Range<u16> = 20_000..32_000;
const PORTS_EACH: u16 = 10;

#[derive(Serialize, Deserialize)]
struct WorktreeVariables {
    worker: String,
    /// The first of its ports.
    port: u16,
}

impl Worktree {
    /// Returns the variables for its worker, the setup command and the check.
    ///
    /// Errors: it has no ports yet, and none are free or the record cannot be written.
    pub fn variables(&self) -> io::Result<[(&'static str, OsString); 3]> {
        // A worktree of an earlier version has no record.
        let name = self.id.rsplit_once('-').map_or(&*self.id, |(name, _)| name);
        let recorded = self.read(WorktreeRecordFile::Variables);
        let WorktreeVariables { worker, port } =
            recorded.map_or_else(|| self.new_variables(name), Ok)?;
        Ok([
            ("MESSAGING_WORKER", worker.into()),
            ("MESSAGING_CHECKOUT", self.checkout.folder.clone().into()),
            ("MESSAGING_PORT", port.to_string().into()),
        ])
    }

    /// Returns the name that a person reads: its worker's, or its own if another worktree has that too.
    #[must_use]
    pub fn name(&self) -> String {
        let worker_of = |folder: &Path| {
            records::read::<WorktreeVariables>(folder, WorktreeRecordFile::Variables)
                .map(|variables| variables.worker)
        };
        let name = match worker_of(&self.records_folder()) {
            Some(name) if !self.is_imported() => name,
            _ => return self.id.clone(),
        };

        let mut other_locations =
            self.all.locations().filter(|(_, location)| location.path != self.path);
        let is_shared =
            other_locations.any(|(folder, _)| worker_of(&folder).as_ref() == Some(&name));
        if is_shared { self.id.clone() } else { name }
    }

    /// Returns the name that a person reads for one of its branches.
    #[must_use]
    pub fn branch_display_name(&self, branch: &str) -> String {
        if branch == self.own_branch() { self.name() } else { branch.to_owned() }
    }

    /// Records its worker's name, and reserves its ports until it is removed.
    pub(crate) fn assign_variables(&self, worker: &str) -> io::Result<()> {
        self.new_variables(worker).map(drop)
    }

    fn new_variables(&self, worker: &str) -> io::Result<WorktreeVariables> {
        files::create_private_folders(&self.records_folder())
            .with_path("create", self.records_folder())?;
        let _lock = lock_folder(files::folder_of(&self.records_folder()), &|| false)?;
        let other_variables = self.all.locations().filter_map(|(folder, _)| {
            records::read::<WorktreeVariables>(&folder, WorktreeRecordFile::Variables)
        });
        let taken_ports: BTreeSet<_> = other_variables.map(|other| other.port).collect();

        let is_unused = |port| {
            let bind_result = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
            !bind_result.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
        };
        let is_free = |first: &u16| {
            !taken_ports.contains(first) && (*first..first + PORTS_EACH).all(is_unused)
        };
        let port = PORTS.step_by(PORTS_EACH.into()).find(is_free);
        let port = port.ok_or_else(|| {
            io::Error::other(
                "no ten ports are free; remove worktrees with `messaging workers clean`",
            )
        })?;

        let variables = WorktreeVariables { worker: worker.to_owned(), port };
        self.write(WorktreeRecordFile::Variables, &variables)?;
        Ok(variables)
    }
}
