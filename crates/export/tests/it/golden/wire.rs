//! Prints protobuf messages as text, field by field, in the order in which they were encoded.
//!
//! A schema has one line for each message: its name, and then `NUMBER:NAME:TYPE` for each field. A
//! field whose name starts with `/` begins a new line of output. A capitalized type is a message.
//! The type `symbol` is an index into the strings of a remote write 2.0 request, and a `hidden`
//! field is not printed. An unknown field causes a panic.

const EXPOSITION: &str = "
Family 1:name:string 2:help:string 3:type:uint 4:/metric:Metric 5:unit:string
Metric 1:label:Label 2:gauge:Number 3:counter:Counter 4:summary:Summary 5:untyped:Number 6:time:int 7:histogram:Histogram
Number 1:value:double
Counter 1:value:double 2:exemplar:Exemplar 3:created:Time
Summary 1:count:uint 2:sum:double 3:quantile:Quantile 4:created:Time
Quantile 1:quantile:double 2:value:double
Histogram 1:count:uint 2:sum:double 3:bucket:Bucket 4:float_count:double 5:schema:sint 6:zero_threshold:double \
 7:zero_count:uint 9:negative_span:Span 10:negative_deltas:sint 12:span:Span 13:deltas:sint 15:created:Time 16:exemplar:Exemplar
Bucket 1:count:uint 2:le:double 3:exemplar:Exemplar
Span 1:offset:sint 2:length:uint
Exemplar 1:label:Label 2:value:double 3:time:Time
Time 1:seconds:int 2:nanos:int
";

const REMOTE_WRITE: &str = "
Request1 1:/series:Series1 3:/metadata:Metadata1
Series1 1:label:Label 2:sample:Sample 3:exemplar:Exemplar1 4:histogram:Histogram
Metadata1 1:type:uint 2:name:string 4:help:string 5:unit:string
Exemplar1 1:label:Label 2:value:double 3:time:int
Request2 4:symbols:hidden 5:/series:Series2
Series2 1:labels:symbol 2:sample:Sample 3:histogram:Histogram 4:exemplar:Exemplar2 5:metadata:Metadata2 6:created:int
Metadata2 1:type:uint 3:help:symbol 4:unit:symbol
Exemplar2 1:labels:symbol 2:value:double 3:time:int
Sample 1:value:double 2:time:int 3:start:int
Histogram 1:count:uint 2:float_count:double 3:sum:double 4:schema:sint 5:zero_threshold:double 6:zero_count:uint \
 8:negative_span:Span 9:negative_deltas:sint 11:span:Span 12:deltas:sint 14:reset_hint:uint 15:time:int 16:bounds:double 17:start:int
Span 1:offset:sint 2:length:uint
";

const OTLP: &str = "
Request 1:resource_metrics:ResourceMetrics
ResourceMetrics 1:resource:Resource 2:scope_metrics:ScopeMetrics
Resource 1:attribute:Attribute
ScopeMetrics 1:scope:Scope 2:/metric:Metric
Scope 1:name:string 2:version:string 3:attribute:Attribute
Value 1:string:string
Metric 1:name:string 2:description:string 3:unit:string 5:gauge:Numbers 7:sum:Numbers 9:histogram:Explicit \
 10:exponential_histogram:Exponential 11:summary:Summary
Numbers 1:/point:NumberPoint 2:temporality:uint 3:monotonic:uint
Explicit 1:/point:ExplicitPoint 2:temporality:uint
Exponential 1:/point:ExponentialPoint 2:temporality:uint
Summary 1:/point:SummaryPoint
NumberPoint 2:start:fixed 3:time:fixed 4:double:double 5:exemplar:Exemplar 6:int:sfixed 7:attribute:Attribute 8:flags:uint
ExplicitPoint 2:start:fixed 3:time:fixed 4:count:fixed 5:sum:double 6:counts:fixed 7:bounds:double 8:exemplar:Exemplar \
 9:attribute:Attribute 10:flags:uint 11:min:double 12:max:double
ExponentialPoint 1:attribute:Attribute 2:start:fixed 3:time:fixed 4:count:fixed 5:sum:double 6:scale:sint 7:zero_count:fixed \
 8:positive:Buckets 9:negative:Buckets 10:flags:uint 11:exemplar:Exemplar 12:min:double 13:max:double 14:zero_threshold:double
SummaryPoint 2:start:fixed 3:time:fixed 4:count:fixed 5:sum:double 6:quantile:Quantile 7:attribute:Attribute 8:flags:uint
Quantile 1:quantile:double 2:value:double
Buckets 1:offset:sint 2:counts:uint
Exemplar 2:time:fixed 3:double:double 4:span_id:hex 5:trace_id:hex 6:int:sfixed 7:attribute:Attribute
";

/// The NaN with which Prometheus marks the end of a series.
const STALE: u64 = 0x7ff0_0000_0000_0002;

pub(super) fn metric_families(mut body: &[u8]) -> String {
    let mut text = String::new();
    while !body.is_empty() {
        text += &print(EXPOSITION, "Family", delimited(&mut body), &[]);
    }
    text
}

pub(super) fn remote_write_1(request: &[u8]) -> String {
    print(REMOTE_WRITE, "Request1", request, &[])
}

pub(super) fn remote_write_2(request: &[u8]) -> String {
    let symbols = fields(request).filter(|field| field.number == 4);
    let symbols: Vec<_> = symbols.map(|field| string(field.bytes)).collect();
    print(REMOTE_WRITE, "Request2", request, &symbols)
}

pub(super) fn otlp(request: &[u8]) -> String {
    print(OTLP, "Request", request, &[])
}

fn print(schema: &str, message: &str, bytes: &[u8], symbols: &[&str]) -> String {
    let text = Printer { schema, symbols }.message(message, bytes, "");
    text.lines().filter(|line| !line.is_empty()).map(|line| format!("{line}\n")).collect()
}

struct Printer<'a> {
    schema: &'a str,
    symbols: &'a [&'a str],
}

impl Printer<'_> {
    /// Returns the name and the type of a field.
    fn field(&self, message: &str, number: u64) -> (&str, &str) {
        let (message_prefix, prefix) = (format!("{message} "), format!("{number}:"));
        let line = self.schema.lines().find(|line| line.starts_with(&message_prefix)).unwrap();
        let field = line.split(' ').find_map(|field| field.strip_prefix(&prefix)?.split_once(':'));
        field.unwrap_or_else(|| panic!("add field {number} of {message} to the schema"))
    }

    /// Returns `bytes` as text. `message` is the name of their message type in the schema.
    fn message(&self, message: &str, bytes: &[u8], indent: &str) -> String {
        let mut text = String::new();
        for field in fields(bytes) {
            let (name, kind) = self.field(message, field.number);
            if let Some(name) = name.strip_prefix('/') {
                let inner = self.message(kind, field.bytes, &format!("{indent}  "));
                text += &format!("\n{indent}{name}{{{inner}}}");
            } else if kind != "hidden" {
                text += if text.is_empty() { "" } else { " " };
                text += &self.inline(name, kind, &field, indent);
            }
        }
        text
    }

    /// Returns the text of a field that does not begin a new line. `kind` is its type.
    fn inline(&self, name: &str, kind: &str, field: &Field<'_>, indent: &str) -> String {
        let bytes = field.bytes;
        let subfield = |number| {
            fields(bytes)
                .find(|inner_field| inner_field.number == number)
                .map_or(&[][..], |inner_field| inner_field.bytes)
        };
        match kind {
            "Label" => format!("{}={:?}", string(subfield(1)), string(subfield(2))),
            "Attribute" => {
                let value = self.message("Value", subfield(2), indent);
                format!("{}={}", string(subfield(1)), value.trim_start_matches("string:"))
            }
            "string" => format!("{name}:{:?}", string(bytes)),
            "hex" => {
                bytes.iter().fold(format!("{name}:"), |text, byte| format!("{text}{byte:02x}"))
            }
            _ if kind.starts_with(char::is_uppercase) => {
                format!("{name}{{{}}}", self.message(kind, bytes, indent))
            }
            _ if field.is_delimited => format!("{name}:[{}]", self.numbers(kind, bytes)),
            _ => format!("{name}:{}", self.numbers(kind, bytes)),
        }
    }

    /// Returns the text of one number or of a packed list. A run of zeros becomes `0*LENGTH`.
    fn numbers(&self, kind: &str, mut bytes: &[u8]) -> String {
        let mut numbers = Vec::new();
        while !bytes.is_empty() {
            let bits = match kind {
                "double" | "fixed" | "sfixed" => {
                    u64::from_le_bytes(bytes.split_off(..8).unwrap().try_into().unwrap())
                }
                _ => varint(&mut bytes),
            };
            numbers.push(match kind {
                "double" if bits == STALE => "stale".to_owned(),
                "double" => format!("{:?}", f64::from_bits(bits)),
                "int" | "sfixed" => (bits as i64).to_string(),
                "sint" => ((bits >> 1) as i64 ^ -((bits & 1) as i64)).to_string(),
                "symbol" => format!("{:?}", self.symbols[bits as usize]),
                _ => bits.to_string(),
            });
        }
        let runs = numbers.chunk_by(|a, b| a == "0" && b == "0").map(|run| match run {
            [number] => number.clone(),
            zeros => format!("0*{}", zeros.len()),
        });
        runs.collect::<Vec<_>>().join(" ")
    }
}

struct Field<'a> {
    number: u64,
    is_delimited: bool,
    /// The encoded value, without a length.
    bytes: &'a [u8],
}

fn fields(mut rest: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let key = (!rest.is_empty()).then(|| varint(&mut rest))?;
        // The low three bits are the wire type: a varint (0), 64 bits (1) or length-delimited (2).
        let bytes = match key & 7 {
            0 => rest.split_off(..=rest.iter().position(|byte| *byte < 0x80).unwrap()).unwrap(),
            1 => rest.split_off(..8).unwrap(),
            2 => delimited(&mut rest),
            other => panic!("unexpected wire type {other}"),
        };
        Some(Field { number: key >> 3, is_delimited: key & 7 == 2, bytes })
    })
}

fn varint(bytes: &mut &[u8]) -> u64 {
    prost::encoding::decode_varint(bytes).unwrap()
}

fn delimited<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let length = varint(bytes) as usize;
    bytes.split_off(..length).unwrap()
}

fn string(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap()
}
