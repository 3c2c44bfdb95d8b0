//! Files, pipes and disks.
//! Spec: §8.2 "Windows"

use std::fs::File;
use std::io;
use std::os::windows::io::{AsRawHandle as _, BorrowedHandle};
use std::path::Path;
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::{HANDLE_FLAG_INHERIT, SetHandleInformation};
use windows_sys::Win32::Storage::FileSystem::{
    GetDiskFreeSpaceExW, LockFile, MOVEFILE_WRITE_THROUGH, MoveFileExW, UnlockFile,
};
use windows_sys::Win32::System::Console::FlushConsoleInputBuffer;
use windows_sys::Win32::System::Pipes::{
    GetNamedPipeClientProcessId, GetNamedPipeServerProcessId, PeekNamedPipe,
};

use crate::{check, wide};

/// The upper half of the offset of the byte that is locked. No file is that long.
const FAR: u32 = 1 << 30;

/// Locks one byte far beyond the end of a file, without waiting. Others can still read and write the content.
pub fn lock(file: &File) -> io::Result<()> {
    // SAFETY: the handle is open while it is borrowed.
    check(unsafe { LockFile(file.as_raw_handle(), 0, FAR, 1, 0) })
}

/// Undoes [`lock`].
pub fn unlock(file: &File) -> io::Result<()> {
    // SAFETY: the handle is open while it is borrowed.
    check(unsafe { UnlockFile(file.as_raw_handle(), 0, FAR, 1, 0) })
}

/// Renames a file durably, unless the new name exists.
pub fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    let from = wide(from)?;
    let to = wide(to)?;
    // SAFETY: both texts end in a NUL.
    check(unsafe { MoveFileExW(from.as_ptr(), to.as_ptr(), MOVEFILE_WRITE_THROUGH) })
}

/// Returns the bytes that this user may still write to the disk of a folder.
pub fn free_bytes(folder: &Path) -> io::Result<u64> {
    let folder = wide(folder)?;
    let mut free = 0;
    // SAFETY: the text ends in a NUL, and the other two results are optional.
    check(unsafe { GetDiskFreeSpaceExW(folder.as_ptr(), &raw mut free, null_mut(), null_mut()) })?;
    Ok(free)
}

/// Keeps child processes from inheriting a handle.
pub fn disable_inheritance(handle: BorrowedHandle<'_>) -> io::Result<()> {
    // SAFETY: the handle is open while it is borrowed.
    check(unsafe { SetHandleInformation(handle.as_raw_handle(), HANDLE_FLAG_INHERIT, 0) })
}

/// Returns the id of the process that has connected to a pipe.
pub fn pipe_client(pipe: BorrowedHandle<'_>) -> io::Result<u32> {
    let mut pid = 0;
    // SAFETY: the handle is open, and `pid` outlives the call.
    check(unsafe { GetNamedPipeClientProcessId(pipe.as_raw_handle(), &raw mut pid) })?;
    Ok(pid)
}

/// Returns the id of the process that has created a pipe.
pub fn pipe_server(pipe: BorrowedHandle<'_>) -> io::Result<u32> {
    let mut pid = 0;
    // SAFETY: the handle is open, and `pid` outlives the call.
    check(unsafe { GetNamedPipeServerProcessId(pipe.as_raw_handle(), &raw mut pid) })?;
    Ok(pid)
}

/// Returns how many bytes wait in a pipe.
pub fn pipe_bytes(pipe: BorrowedHandle<'_>) -> io::Result<u32> {
    let pipe = pipe.as_raw_handle();
    let mut bytes = 0;
    // SAFETY: the handle is open, and nothing is written but `bytes`.
    check(unsafe { PeekNamedPipe(pipe, null_mut(), 0, null_mut(), &raw mut bytes, null_mut()) })?;
    Ok(bytes)
}

/// Drops a console's unread input.
pub fn flush_console_input(console: BorrowedHandle<'_>) -> io::Result<()> {
    // SAFETY: the handle is open while it is borrowed.
    check(unsafe { FlushConsoleInputBuffer(console.as_raw_handle()) })
}
