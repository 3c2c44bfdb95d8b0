//! Safe wrappers of the Windows calls for which no well-kept crate has one. The only crate with `unsafe`; empty on other systems.
//! Spec: §8.1 "Windows"
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! It decides nothing. Only `messaging-runtime` uses it, and has its tests.
#![cfg(windows)]

pub mod file;
pub mod process;
pub mod security;

use std::ffi::OsStr;
use std::io;
use std::os::windows::ffi::OsStrExt as _;
use std::os::windows::io::{FromRawHandle as _, OwnedHandle};

use windows_sys::Win32::Foundation::HANDLE;

/// Turns a `BOOL` into a result.
fn check(succeeded: i32) -> io::Result<()> {
    if succeeded == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Returns a text as UTF-16, with a NUL at its end and nowhere else.
fn wide(text: impl AsRef<OsStr>) -> io::Result<Vec<u16>> {
    let mut units: Vec<u16> = text.as_ref().encode_wide().collect();
    if units.contains(&0) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    units.push(0);
    Ok(units)
}

/// Takes a handle that a call has just returned; null means that the call failed.
///
/// # Safety
///
/// The handle is null, or open and owned by nothing else.
unsafe fn own(handle: HANDLE) -> io::Result<OwnedHandle> {
    check(i32::from(!handle.is_null()))?;
    // SAFETY: the caller's promise.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}

/// Returns the size of a structure, as calls take it.
const fn size<T>() -> u32 {
    size_of::<T>() as u32
}
