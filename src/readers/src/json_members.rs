//! Visits the members of a JSON object or array without parsing their values.

use crate::json::scalar;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;

/// Calls `each` with the name and the JSON of every field; false if the text is not one object.
pub fn entries<'a>(object: &'a str, each: &mut dyn FnMut(&str, &'a str)) -> bool {
    // The parser would format an error message that nobody reads.
    if !object.trim_ascii_start().starts_with('{') {
        return false;
    }
    let mut json = serde_json::Deserializer::from_str(object);
    json.deserialize_map(Each(each)).and_then(|()| json.end()).is_ok()
}

/// Calls `each` with the JSON of every element, if the text is an array.
pub fn elements<'a>(array: &'a str, each: &mut dyn FnMut(&'a str)) {
    if array.trim_ascii_start().starts_with('[') {
        let _ = serde_json::Deserializer::from_str(array).deserialize_seq(Each(&mut |_, element| each(element)));
    }
}

struct Each<'f, 'a>(&'f mut dyn FnMut(&str, &'a str));

impl<'a> Visitor<'a> for Each<'_, 'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some((name, value)) = object.next_entry::<&'a RawValue, &'a RawValue>()? {
            (self.0)(&scalar(name.get()), value.get());
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut array: A) -> Result<(), A::Error> {
        while let Some(element) = array.next_element::<&'a RawValue>()? {
            (self.0)("", element.get());
        }
        Ok(())
    }
}
