//! `get --decode`: Kubernetes objects as the API server would serve them.
//!
//! Whatever is said about a value that is no readable object is a comment in YAML, and goes to standard error beside JSON.

use quorate_client::proto::etcdserverpb::RangeResponse;
use quorate_insight::kubernetes::{Stored, hide_managed_fields, read, yaml};
use quorate_insight::listing::shown;
use serde_json::{Value, json};

use crate::failure::{self, CommandResult};
use crate::print::{self, Printer};

/// Shows the objects of an answer.
pub fn show(answer: &RangeResponse, printer: &dyn Printer, managed_fields: bool) -> CommandResult {
    if !["simple", "json"].contains(&printer.name()) {
        return printer.refuse();
    }
    let mut objects = Vec::new();
    for (at, pair) in answer.kvs.iter().enumerate() {
        let pair = pair.decode().map_err(|error| failure::error(format!("unreadable answer: {error}")))?;
        let object = match read(&pair.value, pair.mod_revision) {
            Stored::Object(mut object) => {
                if !managed_fields {
                    hide_managed_fields(&mut object);
                }
                Ok(object)
            }
            other => Err(format!("{}: {}", shown(&pair.key), why_not(&other))),
        };
        if printer.is_simple() {
            let text = object.map_or_else(|why| format!("# {why}\n"), |object| yaml::document(&object));
            print::write(if at > 0 { format!("---\n{text}") } else { text })?;
            continue;
        }
        match object {
            Ok(object) => objects.push(object),
            Err(why) => eprintln!("{why}"),
        }
    }
    match printer.name() {
        "json" => print::line(together(objects).to_string()),
        _ => Ok(()),
    }
}

/// One object as it is, several as the list that kubectl makes of them.
fn together(mut objects: Vec<Value>) -> Value {
    match objects.len() {
        1 => objects.remove(0),
        _ => json!({ "apiVersion": "v1", "kind": "List", "items": objects }),
    }
}

/// Why a value is not shown as an object.
pub fn why_not(stored: &Stored) -> String {
    match stored {
        Stored::Encrypted { provider, key } => {
            let (provider, key) = (shown(provider.as_bytes()), shown(key.as_bytes()));
            format!("encrypted by the provider {provider} with the key {key}: only an API server that has it can read this")
        }
        Stored::Unreadable(why) => format!("an object that cannot be read: {}", shown(why.as_bytes()).trim_matches('"')),
        Stored::Object(_) | Stored::Other => "no Kubernetes object; without --decode its value is shown".into(),
    }
}
