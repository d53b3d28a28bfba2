//! [`GuestDisk`]: a file system of the guest that can lose power.
//!
//! It is ext4 on a loop device, whose image is a sparse file in memory. What has reached the image
//! survives a loss of power, and what is only in the page cache or in an open transaction does not.
#![allow(unsafe_code)] // Loop devices and the shutdown of ext4 have only `ioctl`s.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use longhaul_core::child::Start;
use longhaul_core::log::OrLog;
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::unistd::{Whence, lseek, syncfs};

use crate::error::{UmlError, at, system};

/// The capacity of a disk. Only the blocks in use take memory.
const CAPACITY: u64 = 2 << 30;
const LOOP_CONTROL: &str = "/dev/loop-control";
/// `EXT4_GOING_FLAGS_NOLOGFLUSH`: neither data nor the journal are written.
const WITHOUT_FLUSH: u32 = 2;

mod ioctl {
    nix::ioctl_none_bad!(loop_get_free, 0x4C82);
    nix::ioctl_write_int_bad!(loop_set_fd, 0x4C00);
    nix::ioctl_none_bad!(loop_clear_fd, 0x4C01);
    nix::ioctl_read!(shut_down, b'X', 125, u32);
}

/// An image in a file without a name.
pub struct DiskImage(File);

impl DiskImage {
    /// Creates an empty file system.
    pub fn format() -> Result<Self, UmlError> {
        if !Path::new(LOOP_CONTROL).exists() {
            return Err(UmlError::OldKernel("power loss"));
        }
        let file = tempfile::NamedTempFile::new().map_err(system("cannot create a disk image"))?;
        let resized = file.as_file().set_len(CAPACITY);
        resized.map_err(system("cannot create a disk image"))?;
        let output = Command::new("mkfs.ext4")
            .args(["-q", "-F", "-b", "4096", "-m", "0", "-J", "size=16"])
            .args(["-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1"])
            .arg(file.path())
            .stdin(Stdio::null())
            .collect_output()
            .map_err(system(
                "simulating power loss needs mkfs.ext4 (package e2fsprogs)",
            ))?;
        if !output.status.success() {
            let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            return Err(system("mkfs.ext4 failed")(io::Error::other(message)));
        }
        Ok(Self(file.into_file()))
    }

    /// Copies the blocks that are in use.
    fn copy(&self) -> io::Result<Self> {
        let mut copy = tempfile::tempfile()?;
        copy.set_len(CAPACITY)?;
        let mut source = &self.0;
        let mut end = 0;
        loop {
            let start = match lseek(source, end, Whence::SeekData) {
                Err(Errno::ENXIO) => return Ok(Self(copy)),
                start => start?,
            };
            end = lseek(source, start, Whence::SeekHole)?;
            let position = SeekFrom::Start(start.cast_unsigned());
            source.seek(position)?;
            copy.seek(position)?;
            io::copy(&mut source.take(end.abs_diff(start)), &mut copy)?;
        }
    }

    /// Mounts a copy of the image on `folder`.
    fn mount_copy(&self, folder: &Path) -> io::Result<Self> {
        let image = self.copy()?;
        let control = File::open(LOOP_CONTROL)?;
        // SAFETY: the request takes no argument.
        let number = unsafe { ioctl::loop_get_free(control.as_raw_fd()) }?;
        let path = format!("/dev/loop{number}");
        let device = File::options().read(true).write(true).open(&path)?;
        // SAFETY: the request takes a descriptor by value.
        unsafe { ioctl::loop_set_fd(device.as_raw_fd(), image.0.as_raw_fd()) }?;
        // A device that is open for writing cannot be mounted.
        drop(device);
        mount(
            Some(path.as_str()),
            folder,
            Some("ext4"),
            MsFlags::empty(),
            Some("noinit_itable"),
        )?;
        let device = File::open(&path)?;
        // SAFETY: the request takes no argument. It frees the device once that is unmounted.
        unsafe { ioctl::loop_clear_fd(device.as_raw_fd()) }?;
        Ok(image)
    }
}

/// A mounted file system, which is unmounted on drop.
pub struct GuestDisk {
    image: DiskImage,
    folder: PathBuf,
}

impl GuestDisk {
    /// Mounts a copy of the `empty` file system on `folder`, writable for all users.
    pub fn mount(empty: &DiskImage, folder: &Path) -> Result<Self, UmlError> {
        let image = empty
            .mount_copy(folder)
            .map_err(at("cannot mount a disk on", folder))?;
        // Databases want an empty folder.
        fs::remove_dir(folder.join("lost+found"))
            .and_then(|()| fs::set_permissions(folder, Permissions::from_mode(0o777)))
            .map_err(at("cannot prepare the disk mounted on", folder))?;
        let folder = folder.to_path_buf();
        Ok(Self { image, folder })
    }

    /// Makes all that has been written durable.
    pub fn sync(&self) -> Result<(), UmlError> {
        File::open(&self.folder)
            .and_then(|folder| Ok(syncfs(folder)?))
            .map_err(at("cannot sync", &self.folder))
    }

    /// Drops all that is not durable, and mounts the rest again.
    pub fn lose_power(&mut self) -> Result<(), UmlError> {
        self.shut_down()
            .map_err(at("cannot simulate power loss on", &self.folder))?;
        // Open files keep the old file system alive, so the new one needs its own image.
        self.image = self.image.mount_copy(&self.folder).map_err(at(
            "cannot recover from the simulated power loss of the disk on",
            &self.folder,
        ))?;
        Ok(())
    }

    fn shut_down(&self) -> io::Result<()> {
        let folder = File::open(&self.folder)?;
        let mut flags = WITHOUT_FLUSH;
        // SAFETY: the request reads one `u32`, which lives during the call.
        unsafe { ioctl::shut_down(folder.as_raw_fd(), &raw mut flags) }?;
        Ok(umount2(&self.folder, MntFlags::MNT_DETACH)?)
    }
}

impl Drop for GuestDisk {
    fn drop(&mut self) {
        // The files are not needed any more, and end with the guest at the latest.
        self.shut_down().or_log("cannot shut a disk down");
    }
}
