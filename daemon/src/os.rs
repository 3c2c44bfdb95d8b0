//! The one door to the operating system: owners, modes, private files, local sockets.
//!
//! Everything that differs between platforms lives below this module; the rest of the daemon is
//! portable. Windows (access control lists, named pipes) is specified and not built yet: a build for it ends
//! with that word, rather than with a daemon whose home is open.

#[cfg(not(unix))]
compile_error!(
    "the daemon does not support this system: it needs Unix file modes and owners to keep the home private"
);

#[cfg(unix)]
mod unix;

#[cfg(unix)]
pub(crate) use unix::{
    ModeBits, effective_uid, erase_private, erase_staged, hold_umask, ignore_hangup, is_alive,
    is_in_group, listen, make_private_dir, make_private_file, process_id, read_private,
    set_mode_and_group, stat, terminate, write_new, write_private, write_secret,
};
