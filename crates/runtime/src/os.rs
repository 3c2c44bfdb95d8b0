//! Everything that differs between Unix and Windows. Both sides have the same modules with the same items, and the public modules
//! of this crate build on them.
//! Spec: §8.1, §8.2

// Windows logic that makes no system calls, so that its tests run on every system.
#[cfg(any(windows, test))]
mod access_list;
#[cfg(any(windows, test))]
mod file_name;
#[cfg(any(windows, test))]
mod npm_shim;
#[cfg(any(windows, test))]
mod pointer;

#[cfg(unix)]
mod unix {
    pub(crate) mod access;
    pub(crate) mod files;
    pub(crate) mod folder;
    pub(crate) mod group;
    pub(crate) mod local;
    pub(crate) mod process;
    pub(crate) mod program;
    pub(crate) mod signals;
    pub(crate) mod terminal;
}

#[cfg(windows)]
mod windows {
    pub(crate) mod access;
    mod blocking;
    pub(crate) mod files;
    pub(crate) mod folder;
    pub(crate) mod group;
    pub(crate) mod local;
    pub(crate) mod process;
    pub(crate) mod program;
    pub(crate) mod signals;
    pub(crate) mod terminal;
}

#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;
