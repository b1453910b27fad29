//! Converts vectors between text and bytes without losing a bit.
//!
//! Text is `[1,2]`, `[[1],[2]]`, `{"f32":"<base64>"}` (with `dimensions` for rows) or plain base64. Decimal numbers
//! are written as the shortest text that parses to the same f32. [`decode_vector`] reads all these forms. JSON cannot
//! express NaN and infinity, so a vector with such numbers is always written as `{"f32":…}`.

use base64_simd::STANDARD;
use serde_json::ser::{CompactFormatter, Formatter};

use super::damaged;
use crate::error::Result;
use crate::pipe::{Vector, check_length, decode_vector};

/// Appends a vector as a list of decimal numbers, the form that documents use. A vector with NaN or infinity becomes an
/// object with base64 instead. JSON text is copied unchanged.
pub fn write_decimal_vector(out: &mut Vec<u8>, vector: Vector<'_>) -> Result<()> {
    match vector {
        Vector::Json(text) => out.extend_from_slice(text.as_bytes()),
        Vector::Single(bytes) => {
            check_length(bytes, None)?;
            if are_all_finite(bytes) {
                write_decimal_row(out, bytes)?
            } else {
                write_base64_object(out, None, bytes)
            }
        }
        Vector::Multi { dimensions, rows } => {
            check_length(rows, Some(dimensions))?;
            if are_all_finite(rows) {
                write_decimal_rows(out, dimensions, rows)?
            } else {
                write_base64_object(out, Some(dimensions), rows)
            }
        }
    }
    Ok(())
}

/// Appends a vector as a base64 string, the form that parts use. A multi-vector becomes an object with `dimensions` and
/// `f32`.
pub fn write_base64_vector(
    out: &mut Vec<u8>,
    vector: Vector<'_>,
    scratch: &mut Vec<u8>,
) -> Result<()> {
    match vector {
        Vector::Json(text) => match decode_vector(text, scratch)? {
            Some(Vector::Json(_)) | None => out.extend_from_slice(b"null"),
            Some(Vector::Single(bytes)) => write_base64_string(out, bytes),
            Some(Vector::Multi { dimensions, rows }) => {
                write_base64_object(out, Some(dimensions), rows)
            }
        },
        Vector::Single(bytes) => {
            check_length(bytes, None)?;
            write_base64_string(out, bytes);
        }
        Vector::Multi { dimensions, rows } => {
            check_length(rows, Some(dimensions))?;
            write_base64_object(out, Some(dimensions), rows);
        }
    }
    Ok(())
}

fn are_all_finite(bytes: &[u8]) -> bool {
    // The upper two bytes of a little-endian f32 contain the exponent; all exponent bits set means NaN or infinity.
    !bytes
        .chunks_exact(4)
        .any(|number| u16::from_le_bytes([number[2], number[3]]) & 0x7f80 == 0x7f80)
}

fn write_decimal_row(out: &mut Vec<u8>, bytes: &[u8]) -> Result<()> {
    out.reserve(bytes.len() * 3 + 2);
    out.push(b'[');
    for (index, number) in bytes.chunks_exact(4).enumerate() {
        if index > 0 {
            out.push(b',');
        }
        let number = f32::from_le_bytes([number[0], number[1], number[2], number[3]]);
        CompactFormatter
            .write_f32(out, number)
            .map_err(|cause| damaged("cannot write a number").with_cause(cause))?;
    }
    out.push(b']');
    Ok(())
}

fn write_decimal_rows(out: &mut Vec<u8>, dimensions: usize, rows: &[u8]) -> Result<()> {
    out.push(b'[');
    for (index, row) in rows.chunks_exact(dimensions * 4).enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_decimal_row(out, row)?;
    }
    out.push(b']');
    Ok(())
}

fn write_base64_object(out: &mut Vec<u8>, dimensions: Option<usize>, bytes: &[u8]) {
    out.push(b'{');
    if let Some(dimensions) = dimensions {
        out.extend_from_slice(format!("\"dimensions\":{dimensions},").as_bytes());
    }
    out.extend_from_slice(b"\"f32\":");
    write_base64_string(out, bytes);
    out.push(b'}');
}

fn write_base64_string(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    STANDARD.encode_append(bytes, out);
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pipe::count_numbers;
    use proptest::prelude::*;

    fn bytes(numbers: &[f32]) -> Vec<u8> {
        numbers.iter().flat_map(|n| n.to_le_bytes()).collect()
    }

    fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    fn decimal(vector: Vector<'_>) -> String {
        text(|out| write_decimal_vector(out, vector).unwrap())
    }

    #[test]
    fn decimals_are_short_and_keep_minus_zero_and_denormals() {
        let numbers = [1.0, -0.0, 0.1, f32::from_bits(1), f32::MAX];
        let written = decimal(Vector::Single(&bytes(&numbers)));
        assert!(written.starts_with("[1.0,-0.0,0.1,1e-45,"), "{written}");
    }

    #[test]
    fn nan_and_infinity_are_written_as_base64_without_losing_a_bit() {
        let odd = bytes(&[f32::from_bits(0x7fc0_1234), f32::NEG_INFINITY]);
        let written = decimal(Vector::Single(&odd));
        assert!(written.starts_with("{\"f32\":\""), "{written}");
        let mut buffer = Vec::new();
        assert_eq!(
            decode_vector(&written, &mut buffer).unwrap(),
            Some(Vector::Single(&odd))
        );
    }

    #[test]
    fn all_forms_of_vectors_are_read() {
        let mut buffer = Vec::new();
        let one = bytes(&[1.0, 25.0]);
        for text in [
            "[1,25]",
            " [ 1.0 ,\n2.5e1 ] ",
            "[1E0,25]",
            "\"AACAPwAAyEE=\"",
            "\"AACAPwAAyE\\u0045=\"",
            "{\"f32\":\"AACAPwAAyEE=\"}",
        ] {
            assert_eq!(
                decode_vector(text, &mut buffer).unwrap(),
                Some(Vector::Single(&one)),
                "{text}"
            );
            let shown = (!text.contains('\\')).then_some(2);
            assert_eq!(count_numbers(text).unwrap(), shown, "{text}");
        }
        let rows = Vector::Multi {
            dimensions: 1,
            rows: &one,
        };
        for text in [
            "[[1],[25]]",
            "[ [1] ,\n [25] ]",
            "{\"dimensions\":1,\"f32\":\"AACAPwAAyEE=\"}",
        ] {
            assert_eq!(
                decode_vector(text, &mut buffer).unwrap(),
                Some(rows),
                "{text}"
            );
        }
        for text in ["null", "[]", "\"\"", "[ ]"] {
            assert_eq!(decode_vector(text, &mut buffer).unwrap(), None, "{text}");
            assert_eq!(count_numbers(text).unwrap(), None, "{text}");
        }
    }

    #[test]
    fn invalid_vectors_are_refused() {
        for text in [
            "",
            "1",
            "true",
            "[1,]",
            "[,1]",
            "[nan]",
            "[inf]",
            "[1e39]",
            "[null]",
            "[\"1\"]",
            "[1",
            "1]",
            "[[1],[2,3]]",
            "[[1],[]]",
            "[[1]",
            "[[1]]]",
            "[[1],2]",
            "\"AAA\"",
            "\"AAAA\"",
            "{\"f32\":1}",
            "{}",
            "{\"dimensions\":0,\"f32\":\"AACAPw==\"}",
            "{\"dimensions\":3,\"f32\":\"AACAPw==\"}",
            "{\"dimensions\":18446744073709551615,\"f32\":\"AACAPw==\"}",
            "[.5]",
            "[1.]",
            "[+1]",
            "[[",
            "[[]]",
        ] {
            assert!(decode_vector(text, &mut Vec::new()).is_err(), "{text}");
        }
        assert!(write_decimal_vector(&mut Vec::new(), Vector::Single(&[1, 2, 3])).is_err());
        assert!(
            write_decimal_vector(
                &mut Vec::new(),
                Vector::Multi {
                    dimensions: 0,
                    rows: &[0; 4]
                }
            )
            .is_err()
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: Some(Box::new(proptest::test_runner::FileFailurePersistence::Direct("proptest-regressions/archive.txt"))),
            ..ProptestConfig::default()
        })]

        #[test]
        fn every_bit_pattern_can_be_read_back(numbers in prop::collection::vec(any::<u32>(), 1..40), rows in 1usize..4) {
            let mut all: Vec<u8> = numbers.iter().flat_map(|bits| bits.to_le_bytes()).collect();
            let mut buffer = Vec::new();
            let mut scratch = Vec::new();
            for text in [decimal(Vector::Single(&all)), text(|out| write_base64_vector(out, Vector::Single(&all), &mut scratch).unwrap())] {
                prop_assert_eq!(decode_vector(&text, &mut buffer).unwrap(), Some(Vector::Single(&all)));
                prop_assert_eq!(count_numbers(&text).unwrap(), Some(numbers.len()));
            }
            let dimensions = all.len() / 4;
            all = all.repeat(rows);
            let multi = Vector::Multi { dimensions, rows: &all };
            for text in [decimal(multi), text(|out| write_base64_vector(out, multi, &mut scratch).unwrap())] {
                prop_assert_eq!(decode_vector(&text, &mut buffer).unwrap(), Some(multi));
                prop_assert_eq!(count_numbers(&text).unwrap(), None);
            }
        }
    }
}
