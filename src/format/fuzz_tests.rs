//! Fuzzes lines, JSON text and compressed frames.

use std::io::Read;

use super::*;
use crate::fuzz::fuzz;
use crate::model::Definition;
use crate::pipe::Walk;

const LINES: [&str; 4] = [
    concat!(
        r#"{"id":"00000000-0000-0000-0000-000000000001","class":"A","tenant":"t","#,
        r#""creationTimeUnix":1,"lastUpdateTimeUnix":2,"#,
        r#""properties":{"i":-9223372036854775808,"d":"2020-01-01T00:00:00+00:00","#,
        r#""g":{"latitude":1.5,"longitude":-2},"p":{"input":"1","defaultCountry":"DE"},"#,
        r#""r":[{"beacon":"weaviate://localhost/A/00000000-0000-0000-0000-000000000001"}],"#,
        r#""o":[{"n":1,"m":[null,true]}]},"vector":[1.5,-2e-3]}"#,
    ),
    r#"{"id":"urn:uuid:00000000-0000-0000-0000-000000000002","vectors":{"a":[[1,2],[3,4]],"b":{"f32":"AACAPwAAAEA=","dimensions":2}},"vector":"AACAPw=="}"#,
    r#"{"id":"{00000000-0000-0000-0000-000000000003}","vector":{"f32":"AACAPw=="},"properties":{"t":"\ud83c\udf89\u0000"}}"#,
    r#",{"id":"00000000000000000000000000000004","vector":null,"properties":null},"#,
];

fn shape() -> std::sync::Arc<Shape> {
    let text = r#"{"class":"A","properties":[{"name":"i","dataType":["int"]},{"name":"d","dataType":["date"]},{"name":"g","dataType":["geoCoordinates"]},
        {"name":"p","dataType":["phoneNumber"]},{"name":"r","dataType":["A"]},{"name":"h","dataType":["blobHash"]},
        {"name":"o","dataType":["object[]"],"nestedProperties":[{"name":"n","dataType":["int"]}]}]}"#;
    Shape::of(&Definition::parse(text.to_owned()).unwrap()).unwrap()
}

/// Parses each line and passes the objects to every visitor.
fn walk_lines(input: &[u8]) -> bool {
    let mut lines = Lines::default();
    let mut splitter = LineSplitter::new(input);
    while let Ok(Some(line)) = splitter.next_line() {
        // A refused line does not affect the others.
        let _ = lines.push(line);
    }
    let mut digester = Digester::new(shape());
    let mut collector = ContentCollector::new(shape(), |_: &crate::model::Key| true);
    let mut decimal = LineWriter::new("A", Vectors::Decimal, Framing::Array);
    let walked = [
        lines.walk(&mut digester),
        lines.walk(&mut collector),
        lines.walk(&mut decimal),
    ];
    collector.finish();
    !lines.is_empty() && walked.iter().all(Result::is_ok)
}

fn corpus_of_lines() -> Vec<Vec<u8>> {
    let all = LINES.join("\n");
    let lines = LINES.iter().map(|line| line.as_bytes().to_vec());
    lines.chain([all.into_bytes()]).collect()
}

fuzz!(lines_of_objects, corpus_of_lines(), walk_lines);

/// Reads the input value by value.
fn scan(input: &[u8]) -> bool {
    let mut scanner = Scanner::new(input);
    let mut count = 0;
    while let Ok(Some(byte)) = scanner.peek_token() {
        let is_taken = match byte {
            b'{' if count == 0 => scanner.token(b'{').is_ok(),
            b',' | b':' | b']' | b'}' => scanner.byte(byte).is_ok(),
            _ => scanner.text().is_ok(),
        };
        if !is_taken {
            return false;
        }
        count += 1;
    }
    true
}

fuzz!(text_in_pieces, corpus_of_lines(), scan);

const CODECS: [Codec; 3] = [Codec::Gzip, Codec::Zstd, Codec::Lz4];

fn corpus_of_frames() -> Vec<Vec<u8>> {
    let text = LINES.join("\n").into_bytes();
    let frames = |codec: &Codec| {
        let frame = codec.compress(&text).unwrap();
        let two = [codec.stored(b","), frame.clone()].concat();
        [codec.stored(&text), frame, two]
    };
    CODECS.iter().flat_map(frames).collect()
}

/// Decodes the input as a stream of frames, and as a single frame.
fn decode(input: &[u8]) -> bool {
    let codec = Codec::recognise(input);
    let mut text = Vec::new();
    let stream = Decoder::new(codec, input).is_ok_and(|decoder| {
        let read = decoder.take(8 << 20).read_to_end(&mut text);
        read.is_ok()
    });
    let exact = decode_exact(codec, input, 1 << 20).is_ok();
    codec != Codec::None && (stream || exact)
}

fuzz!(compressed_frames, corpus_of_frames(), decode);
