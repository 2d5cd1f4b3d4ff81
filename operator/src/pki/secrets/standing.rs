//! How the certificates stand, for the status. Pure.

use crate::member_client::Identity;
use crate::pki::certificates::bundle::{Bundle, Vouched};
use crate::pki::certificates::{self, Rotation};
use crate::view::Seconds;

/// How the certificates stand.
#[derive(Clone, Debug)]
pub enum CertificateStatus {
    /// The operator makes them.
    Made {
        /// When the first leaf ends.
        not_after: Seconds,
        /// When the authority ends.
        authority_not_after: Seconds,
        /// How far a change of authority is.
        rotation: Rotation,
        /// When that step began.
        since: Seconds,
        /// When members start to present a certificate of the announced CA.
        switch_at: Option<Seconds>,
        /// Something should have been renewed by now: the cluster is paused.
        overdue: bool,
        /// The most urgent problem.
        flaw: Option<Flaw>,
    },
    /// Somebody else does.
    Given {
        /// What is wrong with them, the worst first.
        flaw: Option<Flaw>,
        /// When the first of them ends, by its own date or its authority's.
        not_after: Seconds,
        /// When the first of their authorities ends.
        authority_not_after: Seconds,
        /// If the operator hands them over: the step of the rotation, since when all Secrets trust the
        /// same CAs, and when members start to present a certificate of a new CA.
        handed: Option<(Rotation, Seconds, Option<Seconds>)>,
    },
}

/// A problem with the certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A Secret or Certificate cannot be read or written, for this reason.
    Unmaintained(String),
    /// The CA's Secret is being deleted.
    Deleting {
        /// Its name.
        secret: String,
    },
    /// The CA's key is lost, and a rotation has started.
    KeyLost {
        /// The CA's Secret.
        secret: String,
    },
    /// Deleted Secrets held state that could not be recovered.
    Lost {
        /// The CA's Secret, which records the loss.
        secret: String,
        /// Running clients no longer trust the members.
        trust: bool,
        /// The record of revocations is gone.
        revocations: bool,
    },
    /// It is worth nothing any more, or soon.
    Ends {
        /// Its Secret.
        secret: String,
        /// When it ends.
        at: Seconds,
        /// Its authority ends; the certificate itself would last longer.
        by_authority: bool,
    },
    /// Whoever is shown it does not know who signed it.
    Unknown {
        /// Its Secret.
        secret: String,
        /// Whose `ca.crt` does not vouch for it.
        reader: String,
    },
    /// Authorities that the user names are not there.
    NoBundle {
        /// The ConfigMap.
        map: String,
        /// Its entry.
        key: String,
    },
    /// Its authority ends before it is due to be renewed.
    Outlives {
        /// Its Secret.
        secret: String,
        /// When the authority ends.
        at: Seconds,
    },
}

/// A certificate that somebody else issued, and one of those that it is shown to.
pub struct Shown<'a> {
    /// Its Secret.
    pub secret: &'a str,
    /// What that holds.
    pub identity: &'a Identity,
    /// The Secret that the other side reads.
    pub reader: &'a str,
    /// What that trusts.
    pub trusted: &'a [u8],
}

/// How they stand. `renewed`: whoever issues them does so again after two thirds of their time. None when none can be read, which is
/// told elsewhere.
pub fn given(shown: &[Shown<'_>], renewed: bool, now: Seconds) -> Option<CertificateStatus> {
    let mut flaws: Vec<(u8, Seconds, Flaw)> = Vec::new();
    let (mut not_after, mut authority_not_after) = (Seconds::MAX, Seconds::MAX);
    for one in shown {
        let secret = || one.secret.to_string();
        let Some(vouched) = Bundle::read(one.trusted).vouches(&one.identity.certificate) else {
            let ends = certificates::not_after(&String::from_utf8_lossy(&one.identity.certificate));
            if ends > 0 {
                not_after = not_after.min(ends);
                flaws.push((1, ends, Flaw::Unknown { secret: secret(), reader: one.reader.to_string() }));
            }
            continue;
        };
        let Vouched { from, ends, until, authority } = &vouched;
        not_after = not_after.min(*until);
        authority_not_after = authority_not_after.min(authority.until());
        if certificates::soon(ends - from, *until, now) {
            let rank = if *until <= now { 0 } else { 2 };
            flaws.push((rank, *until, Flaw::Ends { secret: secret(), at: *until, by_authority: until < ends }));
        } else if renewed && *until < from + (ends - from) / 3 * 2 {
            flaws.push((3, *until, Flaw::Outlives { secret: secret(), at: *until }));
        }
    }
    let flaw = flaws.into_iter().min_by_key(|(rank, at, _)| (*rank, *at)).map(|(_, _, flaw)| flaw);
    (not_after < Seconds::MAX).then_some(CertificateStatus::Given { flaw, not_after, authority_not_after, handed: None })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::certificates::bundle::tests::Signer;

    const DAY: Seconds = 86_400;
    const NOW: Seconds = 1_800_000_000;

    fn flaw(authority: (Seconds, Seconds), leaf: (Seconds, Seconds), renewed: bool, stranger: bool) -> Option<Flaw> {
        let signer = Signer::new(NOW + authority.0 * DAY, NOW + authority.1 * DAY);
        let (certificate, key) = signer.leaf(&["a"], NOW + leaf.0 * DAY, NOW + leaf.1 * DAY);
        let trusted = if stranger { Signer::new(NOW - DAY, NOW + DAY).pem } else { signer.pem };
        let identity =
            Identity { authorities: trusted.clone().into_bytes(), certificate: certificate.into_bytes(), key: key.into_bytes() };
        let shown = Shown { secret: "s", identity: &identity, reader: "r", trusted: trusted.as_bytes() };
        match given(&[shown], renewed, NOW) {
            Some(CertificateStatus::Given { flaw, .. }) => flaw,
            other => panic!("{other:?}"),
        }
    }

    /// A certificate lasts as long as its authority does, since clients written in Go look at that as well.
    #[test]
    fn authorities_end_too() {
        let (secret, reader) = ("s".to_string(), "r".to_string());
        assert_eq!(flaw((-10, 300), (-10, 80), true, false), None);
        let ends = |at: Seconds, by_authority| Some(Flaw::Ends { secret: secret.clone(), at: NOW + at * DAY, by_authority });
        assert_eq!(flaw((-10, 300), (-85, 5), true, false), ends(5, false));
        assert_eq!(flaw((-85, 5), (-10, 80), true, false), ends(5, true));
        assert_eq!(flaw((-91, -1), (-10, 80), true, false), ends(-1, true));
        // Renewed on day 50, which the authority does not see; somebody who renews by hand may do so in time.
        assert_eq!(flaw((-50, 40), (-10, 80), true, false), Some(Flaw::Outlives { secret: secret.clone(), at: NOW + 40 * DAY }));
        assert_eq!(flaw((-50, 40), (-10, 80), false, false), None);
        assert_eq!(flaw((-50, 60), (-10, 80), true, false), None);
        assert_eq!(flaw((-10, 300), (-10, 80), true, true), Some(Flaw::Unknown { secret, reader }));
    }
}
