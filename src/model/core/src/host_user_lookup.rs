//! Host and user lookups in a statically linked program.
//!
//! glibc loads each source in `/etc/nsswitch.conf`, such as `systemd` or `mdns4_minimal`, as a
//! shared library. Such a library needs the host's glibc version and crashes a static program
//! linked against another. The `files` and `dns` sources are built in, and `name_lookup` asks the
//! others through `getent`.
#![allow(unsafe_code)] // glibc's function has no safe wrapper.

/// Restricts host and user lookups to the name service (NSS) sources that are built into the
/// program.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
pub(crate) fn use_built_in_sources() {
    use std::ffi::{c_char, c_int};

    unsafe extern "C" {
        /// Overrides the `/etc/nsswitch.conf` sources for `database`. Declared in glibc's `nss.h`.
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }

    for (database, sources) in [
        (c"hosts", c"files dns"),
        (c"passwd", c"files"),
        (c"group", c"files"),
        (c"initgroups", c"files"),
        (c"services", c"files"),
    ] {
        // SAFETY: both are constant strings that end in a zero byte. The call fails only for
        // unknown names.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}

/// Does nothing: a dynamically linked program can use all of the host's sources.
#[cfg(not(all(target_env = "gnu", target_feature = "crt-static")))]
pub(crate) fn use_built_in_sources() {}
