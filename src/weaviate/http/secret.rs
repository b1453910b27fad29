//! Checks API keys and header values. An error names the mistake but never the value.

use secrecy::SecretString;

use crate::error::{Error, Kind, Result};

/// Checks the key from a file or a variable. One line break at the end is allowed.
pub fn usable_key(bytes: &[u8], what: &str) -> Result<SecretString> {
    let text = validate_secret(bytes, what)?;
    if text.contains(['"', '\'', '`', '“', '”']) {
        Err(unusable_secret_error(
            what,
            "has quotes",
            "write the key alone, without quotes",
        ))
    } else {
        Ok(SecretString::from(text))
    }
}

/// Checks the value of a header. Quotes may be part of the value, but not its first or last character.
pub fn usable_header_value(bytes: &[u8], what: &str) -> Result<SecretString> {
    let text = validate_secret(bytes, what)?;
    if text.starts_with(['"', '\'']) || text.ends_with(['"', '\'']) {
        Err(unusable_secret_error(
            what,
            "has quotes",
            "write the value alone, without quotes",
        ))
    } else {
        Ok(SecretString::from(text))
    }
}

fn validate_secret<'a>(bytes: &'a [u8], what: &str) -> Result<&'a str> {
    let hint = "write the value alone, in one line of ASCII letters";
    let text = std::str::from_utf8(bytes)
        .map_err(|_| unusable_secret_error(what, "is not UTF-8", hint))?;
    let text = text.strip_suffix('\n').unwrap_or(text);
    let text = text.strip_suffix('\r').unwrap_or(text);

    let first = text.get(..7).unwrap_or_default();
    if text.trim().is_empty() {
        return Err(unusable_secret_error(
            what,
            "is empty",
            "write the value into it",
        ));
    }
    if text.trim().contains(['\n', '\r']) {
        return Err(unusable_secret_error(what, "has a second line", hint));
    }
    if text.trim() != text {
        return Err(unusable_secret_error(
            what,
            "has spaces at its beginning or end",
            hint,
        ));
    }
    if first.eq_ignore_ascii_case("bearer ") {
        let hint = "write the value alone; `Bearer` is put in front of the key when it is sent";
        return Err(unusable_secret_error(what, "begins with `Bearer `", hint));
    }
    if text
        .chars()
        .any(|letter| letter.is_control() || !letter.is_ascii())
    {
        return Err(unusable_secret_error(
            what,
            "has characters that are not allowed in a header",
            hint,
        ));
    }

    Ok(text)
}

fn unusable_secret_error(what: &str, why: &str, hint: &str) -> Error {
    Error::new(Kind::Usage, format!("{what} {why}"))
        .with_kept("nothing was sent")
        .with_hint(hint)
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn an_invalid_key_is_refused_with_a_reason_and_never_printed() {
        for (key, why) in [
            (&b"Bearer s3cret"[..], "begins with `Bearer `"),
            (b"bearer s3cret\n", "begins with `Bearer `"),
            (b"\"s3cret\"", "has quotes"),
            (b"'s3cret'\n", "has quotes"),
            (
                b"\xef\xbb\xbfs3cret",
                "has characters that are not allowed in a header",
            ),
            (b"\xff\xfes\0", "is not UTF-8"),
            (b"s3cret\nother", "has a second line"),
            (b"s3cret\n\n", "has spaces at its beginning or end"),
            (b" s3cret", "has spaces at its beginning or end"),
            (b"s3cret \n", "has spaces at its beginning or end"),
            (b"s3cret\t", "has spaces at its beginning or end"),
            (
                b"s3\tcret",
                "has characters that are not allowed in a header",
            ),
            (
                "s3crét".as_bytes(),
                "has characters that are not allowed in a header",
            ),
            (b"s3cret\xff", "is not UTF-8"),
            (b"", "is empty"),
            (b"\n", "is empty"),
        ] {
            let error = usable_key(key, "the API key").unwrap_err();
            assert_eq!(error.message(), format!("the API key {why}"));
            assert_eq!(error.kind(), Kind::Usage);
            let said = format!("{error} {:?}", error.hint());
            assert!(!said.contains("s3cr"), "{said}");
        }
    }

    #[test]
    fn one_line_end_after_a_key_is_allowed() {
        for key in ["s3cret", "s3cret\n", "s3cret\r\n"] {
            let key = usable_key(key.as_bytes(), "the API key").unwrap();
            assert_eq!(key.expose_secret(), "s3cret");
        }
    }

    #[test]
    fn quotes_may_be_part_of_a_header_but_not_enclose_it() {
        let value = |text: &str| usable_header_value(text.as_bytes(), "the header `X`");
        assert!(value("a \"b\" c").is_ok());
        for bad in ["\"a\"", "'a'", "Bearer a", "a\nb", " a"] {
            assert_eq!(value(bad).unwrap_err().kind(), Kind::Usage, "{bad}");
        }
    }
}
