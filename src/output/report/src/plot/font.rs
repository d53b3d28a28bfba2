//! The embedded font.

use std::sync::LazyLock;

/// `DejaVu` Sans 2.37, unmodified. Its licence is in the font's directory.
///
/// The font is stored compressed, which halves its contribution to the binary size.
pub(super) static FONT: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let compressed = include_bytes!("../font/DejaVuSans.ttf.zlib");
    miniz_oxide::inflate::decompress_to_vec_zlib(compressed)
        .expect("the embedded font is valid zlib data")
});
