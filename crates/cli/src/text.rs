//! Decodes text files as editors and shells save them.

use std::io;

/// Converts text that starts with a byte order mark to UTF-8 without the mark. Returns other bytes unchanged.
///
/// # Errors
/// `InvalidData` if invalid UTF-16 follows a UTF-16 mark.
pub fn unmarked(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let (unit, rest): (fn([u8; 2]) -> u16, _) = match bytes.as_slice() {
        [0xef, 0xbb, 0xbf, rest @ ..] => return Ok(rest.to_vec()),
        [0xff, 0xfe, rest @ ..] => (u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => (u16::from_be_bytes, rest),
        _ => return Ok(bytes),
    };
    let (pairs, odd) = rest.as_chunks::<2>();
    let text = String::from_utf16(&pairs.iter().map(|pair| unit(*pair)).collect::<Vec<_>>());
    match text {
        Ok(text) if odd.is_empty() => Ok(text.into_bytes()),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "it starts as UTF-16 but is not valid UTF-16: save it as UTF-8")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_text_is_decoded_and_other_bytes_are_unchanged() {
        let text = "name: m\u{fc}\u{1f5dd}\r\n";
        let units = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for (mark, rest) in [
            (&b""[..], text.as_bytes().to_vec()),
            (&b"\xef\xbb\xbf"[..], text.as_bytes().to_vec()),
            (&b"\xff\xfe"[..], units(u16::to_le_bytes)),
            (&b"\xfe\xff"[..], units(u16::to_be_bytes)),
        ] {
            assert_eq!(unmarked([mark, &rest].concat()).expect("text"), text.as_bytes(), "{mark:x?}");
        }
        let der = vec![0x30, 0x82, 0xff, 0xfe, 0];
        assert_eq!(unmarked(der.clone()).expect("bytes"), der);
        for broken in [&b"\xff\xfea"[..], b"\xff\xfe\x00\xd8"] {
            assert_eq!(unmarked(broken.to_vec()).expect_err("no text").kind(), io::ErrorKind::InvalidData);
        }
    }
}
