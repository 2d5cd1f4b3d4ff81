//! The journal identifies a step by its ID, whatever its words are.

use super::*;

fn in_other_words(operation: &mut Operation) {
    operation.step = "in other words".into();
}

/// Every history takes the same course whatever the journal's words are.
#[test]
fn histories_do_not_depend_on_words() {
    for seed in 0..150 {
        assert_eq!(history(seed, in_other_words), history(seed, |_| ()), "seed {seed}");
    }
}

/// A cluster whose volumes hold two stores stays stopped, whichever operator stopped it.
#[test]
fn two_stores_stay_stopped() {
    let mut observed = ClusterView { formed: false, members: None, founders: 3, stores: 2, ..settled(3).look() };
    let mut stopped = plan(&observed).operation.unwrap();
    (observed.stores, observed.set) = (0, Some(StatefulSetState { replicas: 0, observed: true }));
    in_other_words(&mut stopped);
    let again = plan(&ClusterView { operation: Some(stopped), ..observed });
    assert_eq!((again.step, again.blocked.map(|blocked| blocked.reason)), (Step::Nothing, Some(Reason::DifferentStores)));
}
