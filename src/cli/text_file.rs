//! Reads text as people save it: from a file, a pipe or stdin, in UTF-8 or UTF-16, with or without a byte order mark.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::Path;

/// The number of bytes at the start of a file that decide whether it is text.
const HEAD_BYTES: u64 = 1024;

/// Why a file could not be read as text.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// The file cannot be opened or read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file exceeds the limit, in bytes.
    #[error("file is larger than the limit of {} MiB", .0 / 1024 / 1024)]
    TooLarge(u64),
    /// The file starts like a gzip stream.
    #[error("file is compressed with gzip")]
    Compressed,
    /// The file has binary content.
    #[error("not a text file")]
    Binary,
    /// The path is `-`, but nothing is piped to maint.
    #[error("stdin is a terminal, expected a pipe or a file")]
    Terminal,
}

/// Whether the path means stdin.
pub fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Reads at most `limit` bytes. Invalid characters are replaced, because logs and comments may have other encodings.
pub fn read(path: &Path, limit: u64) -> Result<String, TextError> {
    if is_stdin(path) {
        return if io::stdin().is_terminal() { Err(TextError::Terminal) } else { decode(io::stdin().lock(), limit) };
    }
    let file = File::open(path)?;
    if file.metadata()?.len() > limit { Err(TextError::TooLarge(limit)) } else { decode(file, limit) }
}

fn decode(input: impl Read, limit: u64) -> Result<String, TextError> {
    let (mut input, mut bytes) = (input.take(limit.saturating_add(1)), Vec::new());
    input.by_ref().take(HEAD_BYTES).read_to_end(&mut bytes)?;
    // PowerShell's `>` writes UTF-16.
    let utf16: Option<fn([u8; 2]) -> u16> = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] => return Err(TextError::Binary),
        [0xff, 0xfe, ..] | [b'\t'..=b'~', 0, b'\t'..=b'~', 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, b'\t'..=b'~', 0, b'\t'..=b'~', ..] => Some(u16::from_be_bytes),
        [0x1f, 0x8b, ..] => return Err(TextError::Compressed),
        head if head.contains(&0) => return Err(TextError::Binary),
        _ => None,
    };
    input.read_to_end(&mut bytes)?;
    if input.limit() == 0 {
        return Err(TextError::TooLarge(limit));
    }
    let mut text: String = match utf16 {
        Some(unit) => {
            let units = bytes.as_chunks::<2>().0.iter().copied().map(unit);
            char::decode_utf16(units).map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
        }
        None => String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
    };
    if text.starts_with('\u{feff}') {
        text.remove(0);
    }
    if !text.contains('\n') && text.contains('\r') {
        text = text.replace('\r', "\n");
    }
    text.shrink_to_fit();
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_every_encoding_to_the_same_text() {
        for text in ["a = 'é'\n", "\u{feff}a = 'é'\n"] {
            let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [text.as_bytes(), &little, &big] {
                assert_eq!(decode(bytes, 100).expect("text"), "a = 'é'\n", "{bytes:?}");
            }
        }
        assert_eq!(decode(&b"a\rb\r"[..], 100).expect("text"), "a\nb\n");
        assert_eq!(decode(&b"# caf\xe9"[..], 100).expect("text"), "# caf\u{fffd}");
    }

    #[test]
    fn refuses_endless_and_binary_input() {
        assert!(matches!(decode(io::repeat(b'a'), 5_000), Err(TextError::TooLarge(5_000))));
        assert!(matches!(decode(io::repeat(0), u64::MAX), Err(TextError::Binary)));
        assert!(matches!(decode(&b"\x1f\x8b\x08\x00"[..], 100), Err(TextError::Compressed)));
        assert_eq!(decode(&b"12345"[..], 5).expect("exactly the limit"), "12345");
    }
}
