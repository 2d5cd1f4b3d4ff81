//! `quorate snapshot status FILE`: what a snapshot holds, in the forms of `etcdutl snapshot status`. Without a form it is JSON, where
//! etcdutl prints the simple one.

use super::arguments::{only_path, usage};
use super::input::Input;
use crate::exit::ExitError;
use crate::snapshot::{self, FileStatus};
use quorate_cli::exit_code;
use quorate_cli::flags::Parsed;
use quorate_cli::go_format::size;

const FORMS: &str = "simple, fields, table or json";

/// How it prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Simple,
    Fields,
    Table,
    Json,
}

impl Form {
    fn named(name: &str) -> Result<Self, ExitError> {
        match name {
            "simple" => Ok(Self::Simple),
            "fields" => Ok(Self::Fields),
            "table" => Ok(Self::Table),
            "json" | "" => Ok(Self::Json),
            // One of etcdutl's forms, which it has for no status: there is no such message.
            "protobuf" => Err(usage(&format!("protobuf not supported as output format ({FORMS})"))),
            other => Err(usage(&format!("--write-out: unknown format {other:?} ({FORMS})"))),
        }
    }

    fn print(self, s: &FileStatus) -> String {
        match self {
            Self::Simple => {
                format!("{:x}, {}, {}, {}, {}", s.hash, s.revision, s.total_keys, size(s.total_size), s.made_by)
            }
            Self::Fields => format!(
                "\"Hash\" : {}\n\"Revision\" : {}\n\"Keys\" : {}\n\"Size\" : {}\n\"Version\" : {}",
                s.hash, s.revision, s.total_keys, s.total_size, s.made_by
            ),
            Self::Table => frame(&[
                ("HASH", format!("{:x}", s.hash)),
                ("REVISION", s.revision.to_string()),
                ("TOTAL KEYS", s.total_keys.to_string()),
                ("TOTAL SIZE", s.total_size.to_string()),
                ("VERSION", s.made_by.to_string()),
            ]),
            Self::Json => serde_json::json!({
                "hash": s.hash, "revision": s.revision, "totalKey": s.total_keys, "totalSize": s.total_size, "version": s.made_by,
            })
            .to_string(),
        }
    }
}

/// One row under its headings, in a frame.
fn frame(cells: &[(&str, String)]) -> String {
    let width = |(name, value): &(&str, String)| name.chars().count().max(value.chars().count());
    let rule = cells.iter().map(|cell| "-".repeat(width(cell) + 2)).collect::<Vec<_>>().join("+");
    let row = |text: &dyn Fn(&(&str, String)) -> String| {
        cells.iter().map(|cell| format!(" {:^1$} ", text(cell), width(cell))).collect::<Vec<_>>().join("|")
    };
    let (names, values) = (row(&|(name, _)| (*name).to_owned()), row(&|(_, value)| value.clone()));
    format!("+{rule}+\n|{names}|\n+{rule}+\n|{values}|\n+{rule}+")
}

pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let form = Form::named(parsed.text("write-out"))?;
    let input = Input::open(&only_path(parsed)?)?;
    Ok(form.print(
        &snapshot::status(input.path())
            .map_err(|e| ExitError { text: input.renamed(&e.to_string()), code: exit_code::WRONG_DATA })?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What etcdutl 3.7 prints of the same snapshot, in the forms that programs read.
    #[test]
    fn forms_are_etcdutls() {
        let status =
            FileStatus { hash: 0x45b8_397f, revision: 6, total_keys: 5, total_size: 20480, made_by: "3.7.0".into(), cluster_id: 0 };
        assert_eq!(Form::Simple.print(&status), "45b8397f, 6, 5, 20 kB, 3.7.0");
        assert_eq!(
            Form::Fields.print(&status),
            "\"Hash\" : 1169701247\n\"Revision\" : 6\n\"Keys\" : 5\n\"Size\" : 20480\n\"Version\" : 3.7.0"
        );
        assert_eq!(
            Form::Json.print(&status),
            r#"{"hash":1169701247,"revision":6,"totalKey":5,"totalSize":20480,"version":"3.7.0"}"#
        );
        let framed = frame(&[("A", "123".into()), ("LONG", "x".into())]);
        assert_eq!(framed, "+-----+------+\n|  A  | LONG |\n+-----+------+\n| 123 |  x   |\n+-----+------+");
    }
}
