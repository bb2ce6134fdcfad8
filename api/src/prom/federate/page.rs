//! Writes a page sample by sample, so that only its bytes grow with the number of series.
use prost::Message;

use super::format::{Encoding, Format};
use super::message::{self, MetricFamily};
use super::{Sample, Value, prototext, text};

pub(super) struct Page {
    format: Format,
    out: Vec<u8>,
    /// The first sample of the open family, and the position of the family in `out`.
    family: Option<(Sample, usize)>,
    /// Room for the text of one sample.
    text: String,
}

impl Page {
    pub(super) fn new(format: Format) -> Self {
        Self { format, out: Vec::new(), family: None, text: String::new() }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.out.len() as u64
    }

    /// Samples of one name must follow each other.
    pub(super) fn push(&mut self, sample: &Sample) {
        let Format { encoding, escaping } = self.format;
        if self
            .family
            .as_ref()
            .is_some_and(|(first, _)| first.name != sample.name || !first.value.is_like(&sample.value))
        {
            self.end_family();
        }
        // The text format has no words for native histograms.
        if encoding == Encoding::Text && matches!(sample.value, Value::Native(_)) {
            return;
        }
        let is_first = self.family.is_none();
        if is_first {
            self.family = Some((sample.clone(), self.out.len()));
        }
        // Messages that follow each other read as one, so only the first one has the name and the type.
        let part = || {
            let head = if is_first { message::family(sample, escaping) } else { MetricFamily::default() };
            MetricFamily { metric: vec![message::metric(sample, escaping)], ..head }
        };
        match encoding {
            Encoding::Text => {
                self.text.clear();
                if is_first {
                    text::push_type(&mut self.text, sample, escaping);
                }
                text::push_sample(&mut self.text, sample, escaping);
                self.out.extend_from_slice(self.text.as_bytes());
            }
            Encoding::Delimited => self.out.extend(part().encode_to_vec()),
            Encoding::ProtoText(layout) => {
                if !is_first && layout == prototext::Layout::OneLine {
                    self.out.push(b' ');
                }
                self.out.extend_from_slice(prototext::fields(&part(), layout).as_bytes());
            }
        }
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        self.end_family();
        self.out.shrink_to_fit();
        self.out
    }

    fn end_family(&mut self) {
        let Some((_, start)) = self.family.take() else { return };
        match self.format.encoding {
            Encoding::Text => {}
            Encoding::Delimited => {
                let mut length: Vec<u8> = Vec::new();
                prost::encoding::encode_varint((self.out.len() - start) as u64, &mut length);
                self.out.splice(start..start, length);
            }
            Encoding::ProtoText(_) => self.out.push(b'\n'),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::message::UNTYPED;
    use super::super::names::Escaping;
    use super::*;
    use crate::decode::histogram::Histogram;

    pub(in crate::prom::federate) fn written(samples: &[Sample], encoding: Encoding, escaping: Escaping) -> Vec<u8> {
        let mut page = Page::new(Format { encoding, escaping });
        samples.iter().for_each(|sample| page.push(sample));
        page.finish()
    }

    #[test]
    fn a_family_is_read_back() {
        let sample = Sample {
            name: "up".to_owned(),
            labels: vec![("instance".to_owned(), String::new())],
            time_ms: 5,
            value: Value::Float(2.5),
        };
        let native = Sample { value: Value::Native(Histogram { schema: 3, ..Histogram::default() }), ..sample.clone() };
        let bytes = written(&[sample.clone(), sample, native], Encoding::Delimited, Escaping::Underscores);
        let mut rest = &bytes[..];
        let first = MetricFamily::decode_length_delimited(&mut rest).unwrap();
        let second = MetricFamily::decode_length_delimited(&mut rest).unwrap();
        assert_eq!((first.kind, first.metric.len()), (Some(UNTYPED), 2));
        assert_eq!(first.metric[0].untyped.as_ref().unwrap().value, Some(2.5));
        assert_eq!(second.metric[0].histogram.as_ref().unwrap().schema, Some(3));
        assert!(rest.is_empty());
    }
}
