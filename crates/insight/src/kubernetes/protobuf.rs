//! Built-in objects out of the protobuf that API servers store, as the JSON that they would serve.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use jiff::fmt::temporal::DateTimePrinter;
use prost::encoding::{WireType, decode_key, decode_varint};
use serde_json::{Map, Value, json};

use super::types::{Field, Kind, fields, kind_of};

/// Objects inside of objects go no deeper: a schema in a custom resource's definition is stored as JSON.
const DEEPEST: usize = 64;

/// Why an object cannot be read.
pub type Unreadable = String;

/// A field's value on the wire.
#[derive(Clone, Copy)]
enum Wire<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Wire<'a> {
    fn bytes(self) -> Result<&'a [u8], Unreadable> {
        match self {
            Self::Bytes(bytes) => Ok(bytes),
            Self::Number(_) => Err("a number where bytes belong".into()),
        }
    }

    fn number(self) -> Result<u64, Unreadable> {
        match self {
            Self::Number(number) => Ok(number),
            Self::Bytes(_) => Err("bytes where a number belongs".into()),
        }
    }

    fn text(self) -> Result<String, Unreadable> {
        String::from_utf8(self.bytes()?.to_vec()).map_err(|_| "text that is no UTF-8".into())
    }
}

fn varint(rest: &mut &[u8]) -> Result<u64, Unreadable> {
    decode_varint(rest).map_err(|e| e.to_string())
}

fn take<'a>(rest: &mut &'a [u8], length: u64) -> Result<&'a [u8], Unreadable> {
    let split = usize::try_from(length).ok().and_then(|length| rest.split_at_checked(length));
    let (taken, after) = split.ok_or("it was cut short")?;
    *rest = after;
    Ok(taken)
}

/// A message's fields by number.
struct Message<'a>(HashMap<u32, Vec<Wire<'a>>>);

impl<'a> Message<'a> {
    fn read(mut rest: &'a [u8]) -> Result<Self, Unreadable> {
        let mut found: HashMap<u32, Vec<Wire<'a>>> = HashMap::new();
        while !rest.is_empty() {
            let (number, wire) = decode_key(&mut rest).map_err(|e| e.to_string())?;
            let value = match wire {
                WireType::Varint => Wire::Number(varint(&mut rest)?),
                WireType::SixtyFourBit => Wire::Number(u64::from_le_bytes(take(&mut rest, 8)?.try_into().expect("eight bytes"))),
                WireType::ThirtyTwoBit => {
                    Wire::Number(u32::from_le_bytes(take(&mut rest, 4)?.try_into().expect("four bytes")).into())
                }
                WireType::LengthDelimited => {
                    let length = varint(&mut rest)?;
                    Wire::Bytes(take(&mut rest, length)?)
                }
                other => return Err(format!("a field of the form {other:?}")),
            };
            found.entry(number).or_default().push(value);
        }
        Ok(Self(found))
    }

    fn all(&self, number: u32) -> &[Wire<'a>] {
        self.0.get(&number).map_or(&[], Vec::as_slice)
    }

    fn last(&self, number: u32) -> Option<Wire<'a>> {
        self.all(number).last().copied()
    }

    fn bytes(&self, number: u32) -> Result<&'a [u8], Unreadable> {
        self.last(number).map_or(Ok(&[]), Wire::bytes)
    }

    fn number(&self, number: u32) -> Result<i64, Unreadable> {
        self.last(number).map_or(Ok(0), |wire| wire.number().map(|number| number as i64))
    }
}

/// What stands around a stored object: its `apiVersion`, its kind, and its bytes.
pub fn envelope(stored: &[u8]) -> Result<(String, String, &[u8]), Unreadable> {
    let outer = Message::read(stored)?;
    let names = Message::read(outer.bytes(1)?)?;
    let text = |number| names.last(number).map_or(Ok(String::new()), Wire::text);
    Ok((text(1)?, text(2)?, outer.bytes(2)?))
}

/// An object of a built-in type.
pub fn object(name: &str, bytes: &[u8]) -> Result<Map<String, Value>, Unreadable> {
    Ok(message(name, bytes, 0)?.0)
}

/// The second is true when all of it is zero.
fn message(name: &str, bytes: &[u8], depth: usize) -> Result<(Map<String, Value>, bool), Unreadable> {
    if depth > DEEPEST {
        return Err("it is nested too deeply".into());
    }
    let found = Message::read(bytes)?;
    let (mut out, mut is_zero) = (Map::new(), true);
    for field in fields(name) {
        let about = |why: Unreadable| format!("{}: {why}", if field.name.is_empty() { name } else { field.name });
        let wires = found.all(field.number);
        let (value, zero) = value(&field.kind, wires, depth).map_err(about)?;
        let there = field.optional && !wires.is_empty();
        is_zero &= zero && !there;
        if field.name.is_empty() {
            out.extend(value.as_object().cloned().unwrap_or_default());
        } else if !is_left_out(field, there, zero) {
            let value = if field.optional && !there { Value::Null } else { value };
            out.insert(field.name.to_string(), value);
        }
    }
    Ok((out, is_zero))
}

/// As Go's JSON decides it: structs are never empty, and what a pointer leads to is there.
fn is_left_out(field: &Field, there: bool, zero: bool) -> bool {
    if field.optional {
        return !there && (field.omit_empty || field.omit_zero);
    }
    use Kind::{Duration, Json, MicroTime, NumberOrText, Object, Quantity, Time};
    let is_struct = matches!(field.kind, Object(_) | Time | MicroTime | Duration | Quantity | NumberOrText | Json);
    zero && (field.omit_zero || (field.omit_empty && !is_struct))
}

/// The JSON of a field, and whether it is zero.
fn value(kind: &Kind, wires: &[Wire<'_>], depth: usize) -> Result<(Value, bool), Unreadable> {
    let last = wires.last().copied();
    let bytes = || last.map_or(Ok(&[][..]), Wire::bytes);
    let number = || last.map_or(Ok(0), Wire::number);
    let filled = |value: Value| {
        let zero = matches!(&value, Value::Null) || value == json!("") || value == json!(0) || value == json!(false);
        (value, zero)
    };
    Ok(match kind {
        Kind::Text => filled(json!(last.map_or(Ok(String::new()), Wire::text)?)),
        Kind::Bool => filled(json!(number()? != 0)),
        Kind::Number => filled(json!(number()? as i64)),
        Kind::Float => (json!(f64::from_bits(number()?)), number()? == 0),
        Kind::Bytes => filled(last.map_or(Ok(Value::Null), |wire| wire.bytes().map(|bytes| json!(STANDARD.encode(bytes))))?),
        Kind::Time => filled(time(bytes()?, 0)?),
        Kind::MicroTime => filled(time(bytes()?, 6)?),
        Kind::Duration => {
            let time = Message::read(bytes()?)?.number(1)?;
            let text = quorate_cli::go_format::duration(std::time::Duration::from_nanos(time.unsigned_abs()));
            (json!(if time < 0 { format!("-{text}") } else { text }), time == 0)
        }
        Kind::Quantity => {
            let amount = Message::read(bytes()?)?.last(1).map_or(Ok(String::new()), Wire::text)?;
            let zero = amount.is_empty() || amount == "0";
            (json!(if amount.is_empty() { "0" } else { &amount }), zero)
        }
        Kind::NumberOrText => {
            let either = Message::read(bytes()?)?;
            match either.number(1)? {
                0 => filled(json!(either.number(2)?)),
                _ => (json!(either.last(3).map_or(Ok(String::new()), Wire::text)?), false),
            }
        }
        Kind::Json => filled(raw(Message::read(bytes()?)?.bytes(1)?)?),
        Kind::Object(name) => {
            let (mut object, zero) = message(name, bytes()?, depth + 1)?;
            // Such as the claims in a StatefulSet, which say what they are.
            if let Some((api_version, kind)) = kind_of(name) {
                object.insert("apiVersion".into(), json!(api_version));
                object.insert("kind".into(), json!(kind));
            }
            (Value::Object(object), zero)
        }
        Kind::List(inner) => list(inner, wires, depth)?,
        Kind::Wrapped(inner) => match last {
            Some(wire) => list(inner, Message::read(wire.bytes()?)?.all(1), depth)?,
            None => (Value::Null, true),
        },
        Kind::Map(inner) => {
            let mut out = Map::new();
            for wire in wires {
                let entry = Message::read(wire.bytes()?)?;
                let key = entry.last(1).map_or(Ok(String::new()), Wire::text)?;
                out.insert(key, value(inner, entry.all(2), depth)?.0);
            }
            if out.is_empty() { (Value::Null, true) } else { (Value::Object(out), false) }
        }
    })
}

fn list(inner: &Kind, wires: &[Wire<'_>], depth: usize) -> Result<(Value, bool), Unreadable> {
    let items: Result<Vec<Value>, _> = wires.iter().map(|wire| value(inner, &[*wire], depth).map(|(value, _)| value)).collect();
    let items = items?;
    Ok(if items.is_empty() { (Value::Null, true) } else { (Value::Array(items), false) })
}

/// JSON that was stored as it came; an object in protobuf inside of another one is read like any.
fn raw(bytes: &[u8]) -> Result<Value, Unreadable> {
    if bytes.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_slice(bytes).map_err(|e| format!("JSON inside of it: {e}"))
}

fn time(bytes: &[u8], digits: u8) -> Result<Value, Unreadable> {
    if bytes.is_empty() {
        return Ok(Value::Null);
    }
    let found = Message::read(bytes)?;
    let nanos = if digits == 0 { 0 } else { found.number(2)? };
    let nanos = i32::try_from(nanos).map_err(|e| e.to_string())?;
    let moment = Timestamp::new(found.number(1)?, nanos).map_err(|e| e.to_string())?;
    Ok(json!(DateTimePrinter::new().precision(Some(digits)).timestamp_to_string(&moment)))
}
