//! Imports by what the agent tells and what people ask for.

use super::*;

fn report(phase: &str, revision: i64, behind: i64) -> Result<ImportReport, NoReport> {
    Ok(ImportReport { phase: phase.into(), revision: Some(revision), behind: Some(behind), ..ImportReport::default() })
}

/// After a failover the agent stays until the source is closed, or a week has passed.
#[test]
fn a_source_that_was_gone() {
    let report = |open| Ok(ImportReport { source_open: Some(open), behind: None, ..report("HandedOver", 9, 0).unwrap() });
    let following = ImportStatus { phase: "Following".into(), ..ImportStatus::default() };
    let done = next(&following, report(1), true, 1000);
    assert!(!is_open(Some(&done)) && closes(&done, 1000) && !closes(&done, 1000 + CLOSES_WITHIN));
    assert_eq!(closed(done.clone(), Err(NoReport::Starting)), done);
    assert_eq!(closed(done.clone(), report(1)), done);
    let told = ImportReport { lost_revisions: Some(3), ..report(0).unwrap() };
    let after = closed(done, Ok(told));
    assert_eq!((after.source_open, after.lost_revisions, closes(&after, 1001)), (Some(false), Some(3), false));
}

/// The status follows the page in steps; a pod that starts anew changes nothing, and the end is stamped once it is there.
#[test]
fn the_status() {
    let first = next(&ImportStatus { phase: "Waiting".into(), ..ImportStatus::default() }, report("Following", 5, 3), false, 1000);
    assert_eq!((first.phase.as_str(), first.revision, first.behind), ("Following", Some(5), Some(3)));
    assert_eq!(next(&first, report("Following", 6, 2), false, 1009), first, "too soon");
    assert_eq!(next(&first, report("Following", 6, 2), false, 1010).revision, Some(6));
    let asked = next(&first, report("Following", 7, 0), true, 1001);
    assert_eq!(asked.phase, "CuttingOver");
    assert_eq!(next(&asked, Err(NoReport::Starting), true, 1002), asked);
    let held = next(&asked, Err(NoReport::Blocked("no node takes its pod".into())), true, 1002);
    assert!(held.error.unwrap().contains("no node takes its pod"));
    let failed = ImportReport { error: Some("no leader is among the endpoints".into()), ..ImportReport::default() };
    let failed = next(&first, Ok(failed), false, 1003);
    assert!(failed.phase == "Following" && failed.error.as_ref().unwrap().starts_with("no leader is among the endpoints; "));
    assert_eq!(next(&failed, report("Following", 8, 0), false, 1004).error, None);
    let done = ImportReport { pause_milliseconds: Some(400), ..report("HandedOver", 9, 0).unwrap() };
    let done = next(&asked, Ok(done), true, 1005);
    assert_eq!((done.revision, done.behind, done.pause_milliseconds), (Some(9), None, Some(400)));
    assert!(done.handed_over_at.is_some() && !is_open(Some(&done)) && is_open(Some(&asked)) && !is_open(None));
}

/// What a Secret lacks is named with what to do.
#[test]
fn secrets() {
    let lacks = |field: &str, entries: &[&str]| {
        let entries: Vec<String> = entries.iter().map(|entry| (*entry).to_string()).collect();
        lacks(field, Some(&entries))
    };
    assert_eq!(super::lacks("tlsSecretRef", None).unwrap(), "is not there: create it");
    for whole in [&["ca.crt"][..], &["tls.crt", "tls.key"], &["ca.crt", "tls.crt", "tls.key"]] {
        assert_eq!(lacks("tlsSecretRef", whole), None);
    }
    assert_eq!(lacks("tlsSecretRef", &["ca.crt", "tls.crt"]).unwrap(), "has no entry tls.key: add it");
    assert_eq!(lacks("tlsSecretRef", &["server.crt"]).unwrap(), "has no entry ca.crt: add it");
    assert_eq!(lacks("credentialsSecretRef", &["username"]).unwrap(), "has no entry password: add it");
    assert_eq!(lacks("credentialsSecretRef", &["username", "password"]), None);
}

#[test]
fn only_the_code_of_a_compacted_source_advises_a_new_copy() {
    let advises = |error: &str, code: Option<&str>| {
        let report = ImportReport { error: Some(error.into()), error_code: code.map(String::from), ..ImportReport::default() };
        next(&ImportStatus::default(), Ok(report), false, 0).error.unwrap().contains("delete this QuorateCluster")
    };
    assert!(advises("reworded", Some("SourceCompacted")));
    assert!(!advises("the source was compacted, says a proxy", Some("Other")));
    assert!(!advises("the source is gone", None));
}
