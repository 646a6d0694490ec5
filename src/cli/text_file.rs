//! Reads text as people save it: from a file, a pipe or stdin, in UTF-8, or in UTF-16 with a byte order mark.

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// The number of bytes at the start of a file that decide whether it is text.
const HEAD_BYTES: u64 = 1024;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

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
    /// The file has null bytes.
    #[error("not a text file, or UTF-16 without a byte order mark (save it as UTF-8)")]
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
    // PowerShell's `>` writes UTF-16 with its mark.
    let mut decoded = DecodeReaderBytesBuilder::new().strip_bom(true).utf8_passthru(true).build(&mut input);

    // The rest of a binary file may be huge.
    decoded.by_ref().take(HEAD_BYTES).read_to_end(&mut bytes)?;
    if bytes.starts_with(&GZIP_MAGIC) {
        return Err(TextError::Compressed);
    }
    if bytes.contains(&0) {
        return Err(TextError::Binary);
    }
    decoded.read_to_end(&mut bytes)?;
    if input.limit() == 0 {
        return Err(TextError::TooLarge(limit));
    }

    // Valid text is not copied, because a dump can have gigabytes.
    let mut text = String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into());
    if !text.contains('\n') && text.contains('\r') {
        text = text.replace('\r', "\n");
    }
    text.shrink_to_fit();
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str) -> [Vec<u8>; 2] {
        [u16::to_le_bytes, u16::to_be_bytes].map(|bytes| text.encode_utf16().flat_map(bytes).collect())
    }

    #[test]
    fn decodes_every_encoding_to_the_same_text() {
        // Characters of each length lie across the end of the head and of the decoder's buffer.
        for padding in 0..12 {
            let text = " ".repeat(padding) + &"é日🙂\r\n".repeat(2_000);
            let marked = format!("\u{feff}{text}");
            let [little, big] = utf16(&marked);
            for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big] {
                assert!(decode(bytes, 100_000).expect("text") == text, "{padding}: {:?}", &bytes[..8]);
            }
        }
        for empty in [&b""[..], b"\xef\xbb\xbf", b"\xff\xfe"] {
            assert_eq!(decode(empty, 100).expect("text"), "", "{empty:?}");
        }
        assert_eq!(decode(&b"a\rb\r"[..], 100).expect("text"), "a\nb\n");
        assert_eq!(decode(&b"# caf\xe9"[..], 100).expect("text"), "# caf\u{fffd}");
    }

    #[test]
    fn utf16_without_its_mark_is_refused_with_the_cause() {
        for bytes in utf16("a = 'é'\n") {
            let error = decode(bytes.as_slice(), 100).expect_err("refused").to_string();
            assert!(error.contains("UTF-16 without a byte order mark (save it as UTF-8)"), "{error}");
        }
    }

    #[test]
    fn refuses_endless_and_binary_input() {
        assert!(matches!(decode(io::repeat(b'a'), 5_000), Err(TextError::TooLarge(5_000))));
        assert!(matches!(decode(io::repeat(0), u64::MAX), Err(TextError::Binary)));
        assert!(matches!(decode(&b"\x1f\x8b\x08\x00"[..], 100), Err(TextError::Compressed)));
        assert!(matches!(decode(&b"\xff\xfe\0\0a\0\0\0"[..], 100), Err(TextError::Binary)), "UTF-32");
        assert_eq!(decode(&b"12345"[..], 5).expect("exactly the limit"), "12345");
    }
}
