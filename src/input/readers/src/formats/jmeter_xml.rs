//! Writes one line of JSON for each sample in JMeter's XML, with its attributes and its `url` as fields.
//!
//! Only tags and URLs are looked at: the text between them holds responses, which may be large and need not be valid.

use crate::charset::text;
use crate::ndjson::LINE_BYTES_MAX;
use crate::stages::{Stage, invalid, put_json_string};
use memchr::memmem;
use quick_xml::XmlVersion;
use quick_xml::events::attributes::Attributes;
use std::io;

/// The maximum nesting of samples. Transactions, redirects and embedded resources nest them.
const DEPTH_MAX: usize = 100;

/// A longer URL is ignored.
const URL_BYTES_MAX: usize = 8192;

/// Whether XML is that of JMeter's results.
pub fn is_results(text: &[u8]) -> bool {
    memmem::find(&text[..text.len().min(4096)], b"<testResults").is_some()
}

/// The stage.
#[derive(Debug, Default)]
pub struct Samples {
    /// The labels of the samples that are open.
    open: Vec<String>,
    /// The line of the last sample, while its URL may still follow.
    held: Vec<u8>,
    /// The text that ends the current comment or CDATA section.
    skipped_until: Option<&'static [u8]>,
}

impl Stage for Samples {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let used = self.tags(input, is_end, out);
        if is_end || used.is_err() {
            out.append(&mut self.held);
        }
        used
    }
}

impl Samples {
    fn tags(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut rest = input;
        loop {
            if let Some(end) = self.skipped_until {
                let Some(at) = memmem::find(rest, end) else { return Ok(input.len() - rest.len().min(end.len())) };
                (rest, self.skipped_until) = (&rest[at + end.len()..], None);
            }
            let Some(start) = memchr::memchr(b'<', rest) else { return Ok(input.len()) };
            rest = &rest[start..];
            let sections: [(&[u8], &'static [u8]); 2] = [(b"<!--", b"-->"), (b"<![CDATA[", b"]]>")];
            if let Some((start, end)) = sections.into_iter().find(|(start, _)| rest.starts_with(start)) {
                (rest, self.skipped_until) = (&rest[start.len()..], Some(end));
                continue;
            }
            if let Some(url) = rest.strip_prefix(b"<java.net.URL>") {
                match memchr::memchr(b'<', &url[..url.len().min(URL_BYTES_MAX)]) {
                    Some(end) => self.add_url(&text(&url[..end]), out),
                    None if !is_end && url.len() < URL_BYTES_MAX => return Ok(input.len() - rest.len()),
                    None => {}
                }
            }
            match end_of_tag(rest) {
                Some(end) if end <= LINE_BYTES_MAX => {
                    self.tag(&text(&rest[1..end]), out)?;
                    rest = &rest[end + 1..];
                }
                None if rest.len() <= LINE_BYTES_MAX => {
                    if is_end {
                        // This incomplete line is rejected with the error that the input ends in the middle of a value.
                        self.held.extend_from_slice(b"{\n");
                    }
                    return Ok(input.len() - rest.len());
                }
                _ => return Err(invalid("an XML tag is longer than 1 MiB")),
            }
        }
    }
}

/// The first `>` outside of quotes.
fn end_of_tag(tag: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += memchr::memchr3(b'>', b'"', b'\'', &tag[at..])?;
        if tag[at] == b'>' {
            return Some(at);
        }
        at += memchr::memchr(tag[at], &tag[at + 1..])? + 2;
    }
}

impl Samples {
    fn add_url(&mut self, url: &str, out: &mut Vec<u8>) {
        if let Some(fields) = self.held.strip_suffix(b"\"}\n") {
            out.extend_from_slice(fields);
            out.extend_from_slice(b"\",\"url\":");
            put_json_string(out, url);
            out.extend_from_slice(b"}\n");
            self.held.clear();
        }
    }

    /// Handles one tag. `tag` is the text between `<` and `>`.
    fn tag(&mut self, tag: &str, out: &mut Vec<u8>) -> io::Result<()> {
        let (tag, is_closed) = tag.strip_suffix('/').map_or((tag, false), |tag| (tag, true));
        let name = tag.split(|letter: char| letter.is_ascii_whitespace()).next().unwrap_or_default();
        match name {
            "/httpSample" | "/sample" => {
                out.append(&mut self.held);
                self.open.pop();
            }
            "httpSample" | "sample" => {
                out.append(&mut self.held);
                let (line, label) = line_of(tag, name.len()).unwrap_or_else(|| (broken(tag), String::new()));
                // A nested sample with the same label as its parent would count the same request again.
                if self.open.last() != Some(&label) {
                    let target = if is_closed { &mut *out } else { &mut self.held };
                    target.extend(line);
                }
                self.open.extend((!is_closed).then_some(label));
            }
            _ => {}
        }
        if self.open.len() > DEPTH_MAX {
            Err(invalid("JMeter samples are nested more than 100 levels deep"))
        } else {
            Ok(())
        }
    }
}

/// The line of a sample, and its label; `None` if its attributes are not XML.
fn line_of(tag: &str, start: usize) -> Option<(Vec<u8>, String)> {
    let (mut line, mut label) = (vec![b'{'], String::new());
    for attribute in Attributes::new(tag, start).with_checks(false) {
        let attribute = attribute.ok()?;
        // JMeter writes references to control characters, which XML does not allow, into messages.
        let value = match attribute.normalized_value(XmlVersion::Implicit1_0) {
            Err(_) if attribute.key.0 != "lb" => continue,
            value => value.ok()?,
        };
        if line.len() > 1 {
            line.push(b',');
        }
        put_json_string(&mut line, attribute.key.0);
        line.push(b':');
        put_json_string(&mut line, &value);
        if attribute.key.0 == "lb" {
            label = value.into_owned();
        }
    }
    line.extend_from_slice(b"}\n");
    Some((line, label))
}

/// Turns a malformed tag into a line that will be rejected.
fn broken(tag: &str) -> Vec<u8> {
    format!("<{}>\n", tag.replace('\n', " ")).into_bytes()
}
