//! Coverage-guided fuzzing of one target with libFuzzer, as built by `tests/fuzz/run`.
// libFuzzer is called through FFI, and calls back.
#![allow(unsafe_code)]

// Only needed to link libFuzzer.
use libfuzzer_sys as _;

use std::ffi::{CString, c_char, c_int};
use std::sync::OnceLock;

use crate::{Target, bounds, named};

static TARGET: OnceLock<&Target> = OnceLock::new();

// SAFETY: this matches the signature of `LLVMFuzzerRunDriver` in LLVM's `FuzzerInterface.h`.
// Linking libfuzzer-sys provides the symbol.
unsafe extern "C" {
    fn LLVMFuzzerRunDriver(
        count: *mut c_int,
        arguments: *mut *mut *mut c_char,
        callback: extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

extern "C" fn one_input(start: *const u8, length: usize) -> c_int {
    let input = if length == 0 {
        &[][..]
    } else {
        // SAFETY: libFuzzer passes a pointer to `length` bytes, which stay valid until this
        // function returns.
        unsafe { std::slice::from_raw_parts(start, length) }
    };
    let target = TARGET.get().unwrap();
    bounds::within(input.len(), || (target.run)(input));
    0
}

/// The entry point that libfuzzer-sys requires to link; it is never called.
#[unsafe(no_mangle)]
pub extern "C" fn rust_fuzzer_test_input(_: *const u8, _: usize) -> c_int {
    0
}

/// Runs libFuzzer with `LONGHAUL_FUZZ_ARGUMENTS` on the target named by `LONGHAUL_FUZZ_TARGET`.
#[test]
fn guided() {
    let Ok(name) = std::env::var("LONGHAUL_FUZZ_TARGET") else {
        return;
    };
    let _ = TARGET.set(named(&name));
    std::panic::set_hook(Box::new(|cause| {
        eprintln!("{cause}");
        // Abort, because libFuzzer then saves the failing input.
        std::process::abort();
    }));
    let args = std::env::var("LONGHAUL_FUZZ_ARGUMENTS").unwrap_or_default();
    let args: Vec<CString> = std::iter::once("fuzz")
        .chain(args.split_whitespace())
        .map(|arg| CString::new(arg).unwrap())
        .collect();
    let mut pointers: Vec<*mut c_char> = args.iter().map(|arg| arg.as_ptr().cast_mut()).collect();
    pointers.push(std::ptr::null_mut());
    let mut count = c_int::try_from(args.len()).unwrap();
    let mut arguments = pointers.as_mut_ptr();
    // SAFETY: `arguments` points to `count` C strings followed by a null pointer, all of which
    // outlive the call.
    let code = unsafe { LLVMFuzzerRunDriver(&raw mut count, &raw mut arguments, one_input) };
    assert_eq!(code, 0, "libFuzzer ends with {code}");
}
