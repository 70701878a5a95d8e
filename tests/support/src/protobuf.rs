//! A strict decoder for the encoders' protobuf messages, written from the published definitions. It
//! rejects unknown fields, wrong wire types and repeated singular fields. The fuzz targets use it
//! too.

pub type Result<T> = std::result::Result<T, String>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Value<'a> {
    Varint(u64),
    Fixed(u64),
    Bytes(&'a [u8]),
}

/// The fields of a message that have not been consumed yet.
#[derive(Debug)]
struct Message<'a> {
    name: &'static str,
    fields: Vec<(u64, Value<'a>)>,
}

fn varint(bytes: &mut &[u8]) -> Result<u64> {
    let mut value = 0u64;
    for shift in 0..10 {
        let (&byte, rest) = bytes.split_first().ok_or("a truncated varint")?;
        *bytes = rest;
        value |= u64::from(byte & 0x7F) << (7 * shift);
        if byte < 0x80 {
            return if byte == 0 && shift > 0 {
                Err("a number with needless bytes".to_owned())
            } else {
                Ok(value)
            };
        }
    }
    Err("a number of more than ten bytes".to_owned())
}

fn take<'a>(bytes: &mut &'a [u8], len: u64) -> Result<&'a [u8]> {
    let len = usize::try_from(len).map_err(|error| error.to_string())?;
    let (taken, rest) = bytes.split_at_checked(len).ok_or("a truncated field")?;
    *bytes = rest;
    Ok(taken)
}

fn zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

impl<'a> Message<'a> {
    fn read(name: &'static str, mut bytes: &'a [u8]) -> Result<Message<'a>> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            let key = varint(&mut bytes)?;
            let value = match key & 7 {
                0 => Value::Varint(varint(&mut bytes)?),
                1 => Value::Fixed(u64::from_le_bytes(
                    take(&mut bytes, 8)?.try_into().map_err(|_| "eight bytes")?,
                )),
                2 => {
                    let len = varint(&mut bytes)?;
                    Value::Bytes(take(&mut bytes, len)?)
                }
                other => return Err(format!("{name} has a field of wire type {other}")),
            };
            fields.push((key >> 3, value));
        }
        Ok(Message { name, fields })
    }

    /// Removes and returns every value of the field `number`.
    fn all(&mut self, number: u64) -> Vec<Value<'a>> {
        let has_number = |field: &mut (u64, Value<'a>)| field.0 == number;
        self.fields.extract_if(.., has_number).map(|field| field.1).collect()
    }

    fn one(&mut self, number: u64) -> Result<Option<Value<'a>>> {
        match self.all(number)[..] {
            [] => Ok(None),
            [value] => Ok(Some(value)),
            _ => Err(format!("{} has field {number} twice", self.name)),
        }
    }

    fn unexpected_field<T>(&self, number: u64, value: Value<'_>) -> Result<T> {
        Err(format!("field {number} of {} is {value:?}", self.name))
    }

    fn uint(&mut self, number: u64) -> Result<Option<u64>> {
        match self.one(number)? {
            None => Ok(None),
            Some(Value::Varint(value)) => Ok(Some(value)),
            Some(other) => self.unexpected_field(number, other),
        }
    }

    fn sint(&mut self, number: u64) -> Result<i64> {
        Ok(self.uint(number)?.map_or(0, zigzag))
    }

    fn double(&mut self, number: u64) -> Result<Option<f64>> {
        match self.one(number)? {
            None => Ok(None),
            Some(Value::Fixed(bits)) => Ok(Some(f64::from_bits(bits))),
            Some(other) => self.unexpected_field(number, other),
        }
    }

    fn bytes(&mut self, number: u64) -> Result<Vec<&'a [u8]>> {
        let values = self.all(number).into_iter();
        values
            .map(|value| match value {
                Value::Bytes(bytes) => Ok(bytes),
                other => self.unexpected_field(number, other),
            })
            .collect()
    }

    fn texts(&mut self, number: u64) -> Result<Vec<String>> {
        let texts = self.bytes(number)?.into_iter();
        texts.map(|b| String::from_utf8(b.to_vec()).map_err(|error| error.to_string())).collect()
    }

    fn text(&mut self, number: u64) -> Result<String> {
        let mut texts = self.texts(number)?;
        match texts.len() {
            0 | 1 => Ok(texts.pop().unwrap_or_default()),
            _ => Err(format!("{} has field {number} twice", self.name)),
        }
    }

    fn messages(&mut self, number: u64, name: &'static str) -> Result<Vec<Message<'a>>> {
        self.bytes(number)?.into_iter().map(|bytes| Message::read(name, bytes)).collect()
    }

    fn message(&mut self, number: u64, name: &'static str) -> Result<Option<Message<'a>>> {
        let mut messages = self.messages(number, name)?;
        match messages.len() {
            0 | 1 => Ok(messages.pop()),
            _ => Err(format!("{} has field {number} twice", self.name)),
        }
    }

    /// Packed integers.
    fn packed(&mut self, number: u64) -> Result<Vec<u64>> {
        let mut values = Vec::new();
        for mut bytes in self.bytes(number)? {
            while !bytes.is_empty() {
                values.push(varint(&mut bytes)?);
            }
        }
        Ok(values)
    }

    /// Fails if any field has not been consumed.
    fn end(self) -> Result<()> {
        match self.fields.first() {
            None => Ok(()),
            Some((number, value)) => self.unexpected_field(*number, *value),
        }
    }
}

pub type Labels = Vec<(String, String)>;

/// An exemplar, with its labels in wire order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Exemplar {
    pub labels: Labels,
    pub value: f64,
    /// Nanoseconds in a scrape response, and milliseconds in a remote write request.
    pub time: u64,
}

/// A histogram with its classic and native buckets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Histogram {
    pub count: u64,
    pub sum: f64,
    /// The bound and cumulative count of each classic bucket, without the optional +Inf.
    pub classic: Vec<(f64, u64)>,
    /// Bound and exemplar of the buckets that have one.
    pub classic_exemplars: Vec<(f64, Exemplar)>,
    pub exemplars: Vec<Exemplar>,
    pub schema: i64,
    pub zero_threshold: f64,
    pub zero_count: u64,
    /// The index and count of each non-empty native bucket.
    pub native: Vec<(i64, u64)>,
    /// The counter reset hint of remote write.
    pub reset: u64,
    pub time: u64,
    pub created: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Summary {
    pub count: u64,
    pub sum: f64,
    pub quantiles: Vec<(f64, f64)>,
}

/// One metric of a family.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metric {
    pub labels: Labels,
    pub counter: Option<f64>,
    pub gauge: Option<f64>,
    pub histogram: Option<Histogram>,
    pub summary: Option<Summary>,
    /// In nanoseconds since 1970.
    pub created: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Family {
    pub name: String,
    pub help: String,
    /// The number of the `MetricType`, such as 0 for a counter.
    pub kind: u64,
    pub unit: String,
    pub metrics: Vec<Metric>,
}

/// Decodes length-prefixed `io.prometheus.client.MetricFamily` messages.
pub fn families(mut page: &[u8]) -> Result<Vec<Family>> {
    let mut families = Vec::new();
    while !page.is_empty() {
        let len = varint(&mut page)?;
        families.push(family(take(&mut page, len)?)?);
    }
    Ok(families)
}

fn family(bytes: &[u8]) -> Result<Family> {
    let mut message = Message::read("MetricFamily", bytes)?;
    let family = Family {
        name: message.text(1)?,
        help: message.text(2)?,
        kind: message.uint(3)?.ok_or("a family without a type")?,
        unit: message.text(5)?,
        metrics: message.messages(4, "Metric")?.into_iter().map(metric).collect::<Result<_>>()?,
    };
    message.end()?;
    Ok(family)
}

fn labels(pairs: Vec<Message<'_>>) -> Result<Labels> {
    let pair = |mut pair: Message<'_>| {
        let label = (pair.text(1)?, pair.text(2)?);
        pair.end()?;
        Ok(label)
    };
    pairs.into_iter().map(pair).collect()
}

fn metric(mut message: Message<'_>) -> Result<Metric> {
    let mut metric =
        Metric { labels: labels(message.messages(1, "LabelPair")?)?, ..Metric::default() };
    if let Some(mut gauge) = message.message(2, "Gauge")? {
        metric.gauge = gauge.double(1)?;
        gauge.end()?;
    }
    if let Some(mut counter) = message.message(3, "Counter")? {
        metric.counter = counter.double(1)?;
        metric.created = counter.message(3, "Timestamp")?.map(timestamp).transpose()?;
        counter.end()?;
    }
    if let Some(mut message) = message.message(4, "Summary")? {
        metric.created = message.message(4, "Timestamp")?.map(timestamp).transpose()?;
        let count = message.uint(1)?.ok_or("a summary without a count")?;
        let sum = message.double(2)?.ok_or("a summary without a sum")?;
        let mut quantiles = Vec::new();
        for mut quantile in message.messages(3, "Quantile")? {
            quantiles.push(quantile.double(1)?.zip(quantile.double(2)?).ok_or("half a quantile")?);
            quantile.end()?;
        }
        message.end()?;
        metric.summary = Some(Summary { count, sum, quantiles });
    }
    if let Some(mut message) = message.message(7, "Histogram")? {
        metric.created = message.message(15, "Timestamp")?.map(timestamp).transpose()?;
        let mut histogram = Histogram {
            count: message.uint(1)?.unwrap_or_default(),
            sum: message.double(2)?.unwrap_or_default(),
            ..Histogram::default()
        };
        for mut bucket in message.messages(3, "Bucket")? {
            let bound = bucket.double(2)?.ok_or("a bucket without a bound")?;
            let count = bucket.uint(1)?.ok_or("a bucket without a count")?;
            if let Some(nested) = bucket.message(3, "Exemplar")? {
                histogram.classic_exemplars.push((bound, scrape_exemplar(nested)?));
            }
            if bound.is_finite() {
                histogram.classic.push((bound, count));
            } else if count != histogram.count {
                return Err(format!("{count} of {} up to +Inf", histogram.count));
            }
            bucket.end()?;
        }
        for nested in message.messages(16, "Exemplar")? {
            histogram.exemplars.push(scrape_exemplar(nested)?);
        }
        native(&mut message, [5, 6, 7, 12, 13], &mut histogram)?;
        message.end()?;
        metric.histogram = Some(histogram);
    }
    message.end()?;
    Ok(metric)
}

/// Decodes an `io.prometheus.client.Exemplar`.
fn scrape_exemplar(mut message: Message<'_>) -> Result<Exemplar> {
    let exemplar = Exemplar {
        labels: labels(message.messages(1, "LabelPair")?)?,
        value: message.double(2)?.unwrap_or_default(),
        time: timestamp(message.message(3, "Timestamp")?.ok_or("an exemplar without a time")?)?,
    };
    message.end()?;
    Ok(exemplar)
}

/// Decodes the value and time of a remote write exemplar.
fn request_exemplar(mut message: Message<'_>, labels: Labels) -> Result<Exemplar> {
    let value = message.double(2)?.unwrap_or_default();
    let time = message.uint(3)?.unwrap_or_default();
    message.end()?;
    Ok(Exemplar { labels, value, time })
}

fn timestamp(mut message: Message<'_>) -> Result<u64> {
    let (seconds, nanos) = (message.uint(1)?.unwrap_or(0), message.uint(2)?.unwrap_or(0));
    message.end()?;
    if nanos >= 1_000_000_000 {
        return Err(format!("{nanos} nanoseconds"));
    }
    Ok(seconds * 1_000_000_000 + nanos)
}

/// Decodes native buckets. `numbers` are the field numbers of the schema, zero threshold, zero
/// count, spans and deltas.
fn native(message: &mut Message<'_>, numbers: [u64; 5], histogram: &mut Histogram) -> Result<()> {
    histogram.schema = message.sint(numbers[0])?;
    histogram.zero_threshold = message.double(numbers[1])?.unwrap_or_default();
    histogram.zero_count = message.uint(numbers[2])?.unwrap_or_default();
    let spans = message.messages(numbers[3], "BucketSpan")?;
    let mut deltas = message.packed(numbers[4])?.into_iter().map(zigzag);
    let (mut index, mut count) = (0i64, 0i64);
    for (at, mut span) in spans.into_iter().enumerate() {
        let (offset, len) = (span.sint(1)?, span.uint(2)?.unwrap_or_default());
        span.end()?;
        if at > 0 && offset <= 0 || len == 0 {
            return Err(format!("a span of {len} buckets, {offset} after the last"));
        }
        index += offset;
        for _ in 0..len {
            count = count.wrapping_add(deltas.next().ok_or("fewer deltas than buckets")?);
            if count != 0 {
                histogram.native.push((index, count as u64));
            }
            index += 1;
        }
    }
    match deltas.next() {
        Some(_) => Err("more deltas than buckets".to_owned()),
        None => Ok(()),
    }
}

/// One series of a remote write request, of either version.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series {
    pub labels: Labels,
    /// The value, time and (in 2.0) start time of each sample.
    pub samples: Vec<(f64, u64, u64)>,
    pub histograms: Vec<Histogram>,
    pub exemplars: Vec<Exemplar>,
    /// The type, help and unit. Only set in version 2.0.
    pub metadata: Option<(u64, String, String)>,
    pub created: u64,
}

impl Series {
    pub fn name(&self) -> &str {
        self.label("__name__").expect("checked while reading")
    }

    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|label| label.0 == name).map(|label| label.1.as_str())
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Request {
    pub series: Vec<Series>,
    /// The name, type, help and unit of each metric. Only set in version 1.0.
    pub metadata: Vec<(String, u64, String, String)>,
}

/// Reads a `prometheus.WriteRequest`.
pub fn request_v1(bytes: &[u8]) -> Result<Request> {
    let mut message = Message::read("WriteRequest", bytes)?;
    let mut request = Request::default();
    for mut message in message.messages(1, "TimeSeries")? {
        let labels = labels(message.messages(1, "Label")?)?;
        let mut series = series(&mut message, labels, 4)?;
        for mut nested in message.messages(3, "Exemplar")? {
            let labels = self::labels(nested.messages(1, "Label")?)?;
            series.exemplars.push(request_exemplar(nested, labels)?);
        }
        message.end()?;
        // A native histogram's exemplars follow it in a separate series.
        let is_exemplars_only = series.samples.is_empty() && series.histograms.is_empty();
        match request.series.last_mut() {
            Some(last)
                if is_exemplars_only
                    && last.labels == series.labels
                    && last.exemplars.is_empty() =>
            {
                last.exemplars = series.exemplars;
            }
            _ if is_exemplars_only => return Err(format!("nothing but exemplars: {series:?}")),
            _ => request.series.push(series),
        }
    }
    for mut nested in message.messages(3, "MetricMetadata")? {
        let kind = nested.uint(1)?.unwrap_or_default();
        request.metadata.push((nested.text(2)?, kind, nested.text(4)?, nested.text(5)?));
        nested.end()?;
    }
    message.end()?;
    Ok(request)
}

/// Reads an `io.prometheus.write.v2.Request`.
pub fn request_v2(bytes: &[u8]) -> Result<Request> {
    let mut message = Message::read("Request", bytes)?;
    let symbols = message.texts(4)?;
    if symbols.first().is_none_or(|first| !first.is_empty()) {
        return Err("the first symbol is not empty".to_owned());
    }
    let mut sorted = symbols.clone();
    sorted.sort();
    if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err("a symbol appears twice".to_owned());
    }
    let symbol = |at: u64| {
        let found = usize::try_from(at).ok().and_then(|at| symbols.get(at));
        found.cloned().ok_or(format!("no symbol {at}"))
    };
    let mut request = Request::default();
    for mut message in message.messages(5, "TimeSeries")? {
        let resolve_labels = |refs: Vec<u64>| {
            if !refs.len().is_multiple_of(2) {
                return Err("a label without a value".to_owned());
            }
            let pairs = refs.chunks_exact(2).map(|pair| Ok((symbol(pair[0])?, symbol(pair[1])?)));
            pairs.collect::<Result<Labels>>()
        };
        let labels = resolve_labels(message.packed(1)?)?;
        let mut series = series(&mut message, labels, 3)?;
        for mut nested in message.messages(4, "Exemplar")? {
            let labels = resolve_labels(nested.packed(1)?)?;
            series.exemplars.push(request_exemplar(nested, labels)?);
        }
        if let Some(mut nested) = message.message(5, "Metadata")? {
            let kind = nested.uint(1)?.unwrap_or_default();
            let (help, unit) = (nested.uint(3)?.unwrap_or(0), nested.uint(4)?.unwrap_or(0));
            series.metadata = Some((kind, symbol(help)?, symbol(unit)?));
            nested.end()?;
        }
        series.created = message.uint(6)?.unwrap_or_default();
        request.series.push(series);
        message.end()?;
    }
    message.end()?;
    Ok(request)
}

/// Decodes the samples and histograms of a `TimeSeries`. `histograms_field` is the field number of
/// the histograms, which depends on the version.
fn series(message: &mut Message<'_>, labels: Labels, histograms_field: u64) -> Result<Series> {
    if !labels.is_sorted_by(|a, b| a.0 < b.0) {
        return Err(format!("labels are not sorted, or one appears twice: {labels:?}"));
    }
    if labels.iter().any(|label| label.0.is_empty() || label.1.is_empty()) {
        return Err(format!("an empty label: {labels:?}"));
    }
    if labels.iter().all(|label| label.0 != "__name__") {
        return Err(format!("no name: {labels:?}"));
    }
    let mut series = Series { labels, ..Series::default() };
    for mut sample in message.messages(2, "Sample")? {
        let value = sample.double(1)?.unwrap_or_default();
        let (time, start) = (sample.uint(2)?.unwrap_or(0), sample.uint(3)?.unwrap_or(0));
        series.samples.push((value, time, start));
        sample.end()?;
    }
    for mut message in message.messages(histograms_field, "Histogram")? {
        let mut histogram = Histogram {
            count: message.uint(1)?.ok_or("a histogram without a count")?,
            sum: message.double(3)?.unwrap_or_default(),
            reset: message.uint(14)?.unwrap_or_default(),
            time: message.uint(15)?.unwrap_or_default(),
            created: message.uint(17)?.unwrap_or_default(),
            ..Histogram::default()
        };
        native(&mut message, [4, 5, 6, 11, 12], &mut histogram)?;
        message.end()?;
        series.histograms.push(histogram);
    }
    Ok(series)
}

/// Formats a bucket bound as the encoders do: like Go, but always with a point or an exponent.
pub fn le(bound: f64) -> String {
    let text = format!("{bound:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or(("+Inf", "0"));
    match exponent.parse::<i32>() {
        _ if bound.is_infinite() => "+Inf".to_owned(),
        Ok(exponent) if exponent < -4 => format!("{digits}e-{:02}", -exponent),
        Ok(exponent) if exponent > 5 => format!("{digits}e+{exponent:02}"),
        _ => format!("{bound:?}"),
    }
}
