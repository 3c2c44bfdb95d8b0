"""A disk that keeps the case of names and ignores it, as a Mac's does: `caseless_disk.py FOLDER MOUNT`."""

import os
import sys
from typing import Any

import mfusepy

STATUS = ("st_gid", "st_ino", "st_mode", "st_nlink", "st_size", "st_uid")


class CaselessDisk(mfusepy.Operations):
    use_ns = True

    def __init__(self, root: str) -> None:
        self.root = root

    def real(self, path: str) -> str:
        """Returns the stored path, whose names have the spelling that they were created with."""
        found = self.root
        for name in filter(None, path.split("/")):
            others = os.listdir(found) if os.path.isdir(found) else []
            found = os.path.join(found, next((other for other in others if other.lower() == name.lower()), name))
        return found

    def getattr(self, path: str, fh: int | None = None) -> dict[str, Any]:
        status = os.lstat(self.real(path))
        times = {f"st_{kind}time": getattr(status, f"st_{kind}time_ns") for kind in "acm"}
        return {key: getattr(status, key) for key in STATUS} | times

    def readdir(self, path: str, fh: int) -> list[tuple[str, dict[str, Any], int]]:
        # The C library skips an entry without an inode number.
        return [(name, self.getattr(f"{path}/{name}"), 0) for name in os.listdir(self.real(path))]

    def open(self, path: str, flags: int) -> int:
        return os.open(self.real(path), flags)

    def create(self, path: str, mode: int, fi: object = None) -> int:
        return os.open(self.real(path), os.O_RDWR | os.O_CREAT, mode)

    def read(self, path: str, size: int, offset: int, fh: int) -> bytes:
        return os.pread(fh, size, offset)

    def write(self, path: str, data: bytes, offset: int, fh: int) -> int:
        return os.pwrite(fh, data, offset)

    def release(self, path: str, fh: int) -> None:
        os.close(fh)

    def truncate(self, path: str, length: int, fh: int | None = None) -> None:
        os.truncate(self.real(path), length)

    def rename(self, old: str, new: str) -> None:
        os.rename(self.real(old), self.real(new))

    def mkdir(self, path: str, mode: int) -> None:
        os.mkdir(self.real(path), mode)

    def rmdir(self, path: str) -> None:
        os.rmdir(self.real(path))

    def unlink(self, path: str) -> None:
        os.unlink(self.real(path))

    def chmod(self, path: str, mode: int) -> None:
        os.chmod(self.real(path), mode)

    def utimens(self, path: str, times: tuple[int, int] | None = None) -> None:
        os.utime(self.real(path), **({"ns": times} if times else {}))


if __name__ == "__main__":
    # Two spellings are two files to the kernel, so it must cache neither.
    uncached = {"entry_timeout": 0, "attr_timeout": 0, "negative_timeout": 0}
    mfusepy.FUSE(CaselessDisk(sys.argv[1]), sys.argv[2], foreground=True, nothreads=True, use_ino=True, **uncached)
