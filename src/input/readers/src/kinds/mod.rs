//! Decides what a line of a log is if it does not fit the main layout. The first row that applies decides:
//!
//! | line | result |
//! |---|---|
//! | a request that the main layout has too, as the [`census`] shows | left out |
//! | a request whose own layout can be detected | read with that layout |
//! | any other request, or a [fragment](is_fragment) of one | rejected |
//! | anything else | left out as a message |
//!
//! A layout is detected from the [typical](Outline::typical) form of a line, and never from the line itself. The result therefore depends
//! only on the head and on that form, and not on which line of its kind a thread sees first.

mod census;
pub(crate) mod outline;

pub use census::Census;
pub use outline::{Kind, Outline};

use crate::cells::record::{APP, FILTER, TIME, VALUE};
use crate::charset::text;
use crate::columns::{choose, tool_of};
use crate::formats::logs::{self, Family, Recognised, Spelling};
use crate::formats::objects::{self, Objects};
use crate::formats::wrappers::Wrapper;
use crate::left_out::LeftOut;
use crate::mapped::{Mapped, Shape, Unread, lines};
use crate::named_field::NamedField;
use crate::options::Options;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

/// The most forms that are remembered for one text. Each takes a few kilobytes.
const FORMS_MAX: usize = 1024;

/// The rules for one input.
#[derive(Debug, Clone)]
pub struct Kinds {
    options: Options,
    /// The first lines, without their wrapper.
    head: Arc<[u8]>,
    /// The census is computed on demand, because most inputs never need it.
    census: Arc<OnceLock<Census>>,
    pub weight_field: Option<String>,
}

/// What is done with a line.
#[derive(Clone)]
pub enum Verdict {
    /// The result of the main layout stands.
    Main,
    LeftOut(LeftOut),
    /// The line has a wrapper that the first lines lack. This is the inner line, which has the main layout.
    Wrapped(Vec<u8>),
    /// The line has this other layout.
    Other(Rc<Mapped>),
    /// The line is a request that cannot be read, for this reason.
    Unreadable(String),
}

/// The cached verdicts of one text, by the typical form of a line and by whether the line is incomplete. The verdict is `None` for a form
/// that is not a request.
#[derive(Default)]
pub struct Forms(BTreeMap<(String, bool), Option<Verdict>>);

impl Kinds {
    pub fn new(options: &Options, head: &[u8]) -> Kinds {
        Kinds { options: options.clone(), head: head.into(), census: Arc::default(), weight_field: None }
    }

    /// Returns whether a line in the main layout's syntax may have its fields under other names. That is ruled out if the user has named
    /// the field of the response time.
    pub fn allows_renaming(&self, main: &Mapped) -> bool {
        main.shape.family() != Family::Words && self.options.value.is_none()
    }

    pub fn census(&self, main: &Mapped) -> &Census {
        self.census.get_or_init(|| Census::of(lines(&self.head).map(|(_, line)| line), |line| main.is_request(line)))
    }

    /// Returns whether the lines so far suggest that another kind of line would be a better main layout.
    pub fn doubts(&self, main: &Mapped) -> bool {
        let times_messages = self.allows_renaming(main) && main.has_messages() && main.request_fields == [None, None];
        (times_messages || self.census.get().is_some()) && self.census(main).is_outnumbered
    }

    /// Judges a line that the main layout has not read.
    pub fn judge(&self, main: &Mapped, line: &[u8], unread: &Unread, forms: &mut Forms) -> Verdict {
        let is_incomplete = matches!(unread, Unread::Incomplete);
        let may_be_wrapped = match main.shape.family() {
            Family::Words => line.starts_with(b"{"),
            _ => memchr::memmem::find(line, main.rules.names[VALUE].rsplit('.').next().unwrap_or_default().as_bytes())
                .is_some(),
        };
        if may_be_wrapped
            && !is_incomplete
            && !self.options.context.is_strict
            && let Some(inner) = Wrapper::find_within(line, |inner| main.is_request(inner))
        {
            return Verdict::Wrapped(inner);
        }
        let of_request = Outline::of(line).and_then(|outline| {
            // The form of free text does not show whether it has a request.
            if outline.family == Family::Words {
                outline.mention()?;
            }
            if forms.0.len() == FORMS_MAX {
                forms.0.clear();
            }
            let entry = forms.0.entry((outline.typical(), is_incomplete));
            match entry.or_insert_with_key(|(typical, _)| self.judge_form(main, &outline, typical, is_incomplete)) {
                Some(Verdict::LeftOut(LeftOut::Repeated)) if outline.mention()?.has_failed() => {
                    Some(Verdict::LeftOut(LeftOut::RepeatedFailure))
                }
                verdict => verdict.clone(),
            }
        });
        of_request.unwrap_or_else(|| match unread {
            Unread::Invalid { resembles_request: false, .. }
                if !self.options.context.is_strict && !is_fragment(main, line) =>
            {
                Verdict::LeftOut(LeftOut::Message)
            }
            _ => Verdict::Main,
        })
    }

    fn judge_form(&self, main: &Mapped, outline: &Outline<'_>, typical: &str, is_incomplete: bool) -> Option<Verdict> {
        let is_same_family = outline.family == main.shape.family();
        if is_incomplete {
            let other = self.detect(main, outline, typical).ok().filter(|_| is_same_family)?;
            let is_renamed =
                other.request_fields.iter().zip(&main.request_fields).any(|(new, old)| new.is_some() && new != old);
            return (is_renamed || other.rules.names[APP] != main.rules.names[APP])
                .then(|| Verdict::Other(Rc::new(other)));
        }
        // Messages within a request have its path and may time a step, but they have no status yet.
        let kind =
            outline.mention().filter(|mention| mention.status.is_some() || main.request_fields[1].is_none())?.kind;
        let has_main_fields = [TIME, VALUE].iter().all(|place| outline.has(&main.rules.names[*place]));
        if (is_same_family && has_main_fields) || (!is_same_family && self.options.context.is_strict) {
            return Some(Verdict::Main);
        }
        if self.census(main).repeating.contains(&kind) {
            return Some(Verdict::LeftOut(LeftOut::Repeated));
        }
        // A program logs its own requests by their paths, and its calls to others by their URLs.
        if kind.has_url && is_same_family && kind.duration.is_some() && self.census(main).has_only_paths {
            return Some(Verdict::LeftOut(LeftOut::OtherTimer));
        }
        if is_same_family && !self.allows_renaming(main) {
            return Some(Verdict::Main);
        }
        Some(match self.detect(main, outline, typical) {
            Ok(other) => Verdict::Other(Rc::new(other)),
            Err(_) if is_same_family && kind.duration.is_none() => Verdict::Main,
            Err(why) => Verdict::Unreadable(why),
        })
    }

    /// Detects the layout of a typical line. The error completes the sentence "the line is a request of another kind, and".
    fn detect(&self, main: &Mapped, outline: &Outline<'_>, typical: &str) -> Result<Mapped, String> {
        let (options, line) = (self.options_for(main, outline), typical.as_bytes());
        let found = match objects::columns([line].into_iter()) {
            Some(columns) => choose(&columns, tool_of(&columns), &options).ok().map(|choice| {
                let mut objects = Objects::new(&columns, &choice);
                self.weight_field.iter().for_each(|field| objects.use_weights(field));
                (Shape::Objects(objects), choice)
            }),
            None => logs::recognise(&[line], &options)
                .or_else(|| logs::free_text::recognise(&[line], &options))
                .and_then(Result::ok)
                .map(|Recognised { log, choice, .. }| (Shape::Log(log), choice)),
        };
        let other = found.and_then(|(shape, choice)| Mapped::new(shape, &choice, &options, line).ok());
        other.map(|other| other.naming_apps_like(main)).ok_or_else(|| {
            match outline.mention().and_then(|mention| mention.kind.duration) {
                Some(name) => format!("the unit of {name}, its app or its timestamp is not known"),
                None => "no response time was recognized in it".to_owned(),
            }
        })
    }

    /// Returns options that keep the main layout's fields where the line has them, and leave the others to detection.
    fn options_for(&self, main: &Mapped, outline: &Outline<'_>) -> Options {
        let mut options = Options { log_format: None, ..self.options.clone() };
        let kept = |place: usize| Some(main.rules.names[place].clone()).filter(|name| outline.has(name));
        options.app = kept(APP).or(options.app.take());
        (options.time, options.value) = (kept(TIME), kept(VALUE).filter(|_| outline.family == main.shape.family()));
        options.unit = main.rules.unit.filter(|_| options.value.is_some());
        options.date_order = main.rules.times.order;
        for field in NamedField::ALL {
            options[field].take_if(|name| !outline.has(name));
        }
        options.labels.retain(|label| outline.has(&label.field));
        if let Some(filter) = options.filter.as_ref().filter(|filter| !outline.has(&filter.field)) {
            // Marking the filter's field as an outer field avoids an error. Its cell then stays empty, unless the wrapper has the field.
            options.context.outer[FILTER] = Some(filter.field.clone());
        }
        options
    }
}

/// Returns whether a line looks like what is left of a request after a crash or an interleaved write.
fn is_fragment(main: &Mapped, line: &[u8]) -> bool {
    let is_object = line.trim_ascii_start().starts_with(b"{\"");
    if line.contains(&0) || (is_object && !objects::for_each_field(line, &mut |_, _| {})) {
        return true;
    }
    let words = text(line);
    if main.shape.family() != Family::Words {
        let is_end_of_object = main.shape.family() == Family::Json
            && !words.contains('{')
            && words.contains("\":")
            && words.ends_with('}');
        return !is_object && (is_end_of_object || main.names_response_time(line));
    }
    // nginx's error log quotes the request after `request:`.
    let has_request = words.match_indices(" \"").any(|(at, _)| {
        let method = words[at + 2..].bytes().take_while(u8::is_ascii_uppercase).count();
        method > 2 && words[at + 2 + method..].starts_with(" /") && !words[..at].ends_with(':')
    });
    let ends_like_entry =
        words.contains("\" ") && words.rsplit(' ').next().is_some_and(|last| Spelling::of(last.as_bytes()).is_some());
    let starts_like_entry =
        words.split(' ').next().is_some_and(|first| first == "[GIN]" || first.parse::<std::net::IpAddr>().is_ok());
    !is_object && (has_request || starts_like_entry || ends_like_entry || words.contains(" - - ["))
}
